# PostgreSQL on a claim. Its client inserts rows all the time, and notes each confirmed one outside the cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      securityContext: {fsGroup: 999}
      containers:
        - name: server
          image: postgres:test
          securityContext: {runAsUser: 999, readOnlyRootFilesystem: true}
          command:
            - sh
            - -ec
            - |
              [ -d /data/db ] || { rm -rf /data/new; initdb -A trust --data-checksums --no-sync /data/new; sync -f /data; mv /data/new /data/db; }
              chmod 700 /data/db
              exec postgres -D /data/db -k '' -h 127.0.0.1 -c jit=off
          env:
            - {name: PGHOST, value: 127.0.0.1}
          lifecycle:
            preStop:
              exec: {command: [pg_ctl, stop, -D, /data/db]}
          volumeMounts:
            - {name: data, mountPath: /data}
        - name: client
          image: postgres:test
          command:
            - sh
            - -c
            - |
              trap exit TERM
              while sleep 1; do
                # A restored copy confirms no rows.
                [ "$NAMESPACE" = blue ] || continue
                psql -qc 'create table if not exists rows (number bigserial, word uuid default gen_random_uuid(), at numeric default extract(epoch from clock_timestamp()))'
                printf '%s\n' 'insert into rows default values returning * \watch 0.05' |
                  psql -qAt | grep --line-buffered '|' >>/confirmed/rows &
                wait
              done
          env:
            - {name: PGHOST, value: 127.0.0.1}
            - {name: PGUSER, value: postgres}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          volumeMounts:
            - {name: confirmed, mountPath: /confirmed}
      volumes:
        - name: confirmed
          hostPath: {path: /shared/confirmed, type: DirectoryOrCreate}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        storageClassName: isthmus
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 512Mi}
---
# The second command is silent for longer than the operator's other requests may be.
apiVersion: stork.libopenstorage.org/v1alpha1
kind: Rule
metadata: {name: lock}
rules:
  - podSelector: {app: db}
    actions:
      - type: command
        background: true
        value: psql -c 'begin' -c 'lock table rows in share mode' -c '\! ${WAIT_CMD}'
      - type: command
        value: count() { psql -Atc 'select count(*) from rows'; }; before=$(count); sleep 17; [ "$(count)" = "$before" ]
---
apiVersion: stork.libopenstorage.org/v1alpha1
kind: Rule
metadata: {name: unlocked}
rules:
  - podSelector: {app: db}
    container: client
    actions:
      - type: command
        value: psql -c "set lock_timeout = '20s'; insert into rows default values; create table unlocked ()"
