# PostgreSQL from postgres.sh, and a Job that seeds 100,000 rows. The Job would add as many again if it ran twice.
#
# The server starts only if the owners and modes of its files are right. Its log is on a second volume, behind a symbolic link.
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      # The kubelet makes all files writable by the group if the owner or the mode of a volume's root has changed.
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      containers:
      - name: db
        image: postgres:test
        env: [{name: PGDATA, value: /data/pg}]
        command:
        - sh
        - -ec
        - |
          if [ ! -e $PGDATA ]; then
            initdb --no-sync --data-checksums --waldir /log/pg --wal-segsize 1 --auth trust
            echo host all all all trust >> $PGDATA/pg_hba.conf
          else
            # This fails after an unclean shutdown, so its result is for the test to read.
            pg_checksums > /tmp/checksums 2>&1 || true
          fi
          exec postgres -c listen_addresses=0.0.0.0 -c shared_buffers=16MB
        readinessProbe: {exec: {command: [pg_isready]}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}, {name: log, mountPath: /log}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 500Mi}}}
  - metadata: {name: log}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: seed}
spec:
  template:
    spec:
      restartPolicy: Never
      securityContext: {runAsUser: 999}
      containers:
      - name: seed
        image: postgres:test
        env: [{name: PGHOST, value: db}]
        command:
        - sh
        - -ec
        - |
          until pg_isready --timeout 1; do sleep 0.2; done
          psql -c 'create table if not exists orders (id serial primary key, note text);
            insert into orders (note) select md5(n::text) from generate_series(1, 100000) n'
