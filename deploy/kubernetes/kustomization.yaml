# kubectl apply -k deploy/kubernetes
# The Helm chart reads this list and these files, too.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: isthmus-system
resources:
  - namespace.yaml
  # The CSI driver.
  - csidriver.yaml
  - rbac.yaml
  - controller.yaml
  - node.yaml
  - storageclass.yaml
  # The operator. crds.yaml is the output of `isthmus-operator crds`.
  - crds.yaml
  - operator-rbac.yaml
  - pair-rbac.yaml
  - applications-rbac.yaml
  - volsync-rbac.yaml
  - backups-rbac.yaml
  - operator.yaml
# Uncomment the options that you need, and keep their order. Each one's kustomization.yaml says what to install first.
components:
  # - optional/snapshots
  # - optional/group-snapshots
  # - optional/changed-blocks
  # - optional/csi-addons
  # - optional/ramen
