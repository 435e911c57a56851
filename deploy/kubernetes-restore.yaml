# Makes a new cluster from the backup /backups/restore of the pod quipu-0. docs/server/deploy.md#kubernetes has the commands.
# This is the claim that the stateful set would create, so the pod then finds the restored data.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-quipu-0
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 10Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: quipu-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: restore
          # The same as in kubernetes.yaml.
          image: quipu
          imagePullPolicy: IfNotPresent
          args: [restore, /backups/restore, --new-cluster]
          resources:
            requests: { memory: 3Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups }
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data-quipu-0 } }
        - { name: backups, persistentVolumeClaim: { claimName: backups-quipu-0 } }
