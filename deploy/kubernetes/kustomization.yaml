# kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: isthmus-system
resources:
  - namespace.yaml
  - csidriver.yaml
  - rbac.yaml
  - controller.yaml
  - node.yaml
  - storageclass.yaml
  - operator-rbac.yaml
  - pair-rbac.yaml
  - applications-rbac.yaml
