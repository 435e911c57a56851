# Three sites with the files of `quipu init`, each in a secret. docs/server/deploy.md#kubernetes has the commands.
apiVersion: v1
kind: Service
metadata:
  name: quipu
spec:
  selector: { app: quipu }
  # The connections of one client go to one site, so that the client reads its own writes.
  sessionAffinity: ClientIP
  ports:
    - { name: redis, port: 6379, targetPort: redis }
---
apiVersion: v1
kind: Service
metadata:
  name: quipu-sites
spec:
  clusterIP: None
  # New sites must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app: quipu }
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: metrics, port: 9100, targetPort: metrics }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quipu
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: quipu }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quipu
spec:
  serviceName: quipu-sites
  replicas: 3
  # The first site becomes ready only after all have started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: quipu }
  template:
    metadata:
      labels: { app: quipu }
    spec:
      terminationGracePeriodSeconds: 60
      # The service `quipu` would set QUIPU_PORT, and so override the settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: quipu }
      # All pods have one template, so each links its own site's files. The links follow a change of the secret.
      initContainers:
        - name: settings
          # Build it from deploy/Dockerfile, and put the name in your registry here.
          image: &image quipu
          imagePullPolicy: IfNotPresent
          command: [sh, -c, 'ln -sf "/sites/$SITE"/* /etc/quipu']
          env:
            - name: SITE
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: &mounts
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups }
            - { name: settings, mountPath: /etc/quipu }
            - { name: quipu-0, mountPath: /sites/quipu-0, readOnly: true }
            - { name: quipu-1, mountPath: /sites/quipu-1, readOnly: true }
            - { name: quipu-2, mountPath: /sites/quipu-2, readOnly: true }
      containers:
        - name: quipu
          image: *image
          imagePullPolicy: IfNotPresent
          args: [serve, /etc/quipu/quipu.conf]
          # Kubernetes first evicts the pods that use more than they request. Keep this above `maxmemory`.
          resources:
            requests: { cpu: "1", memory: 3Gi }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: metrics, containerPort: 9100 }
          livenessProbe:
            httpGet: { path: /health, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 12
          # A site without a majority stays in the service, because its merging keys work. If your clients use only strong
          # keys, `/ready?needs=home` sends them to the other sites.
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext: *restricted
          volumeMounts: *mounts
      volumes:
        - { name: settings, emptyDir: {} }
        - { name: quipu-0, secret: { secretName: quipu-0, defaultMode: 0440 } }
        - { name: quipu-1, secret: { secretName: quipu-1, defaultMode: 0440 } }
        - { name: quipu-2, secret: { secretName: quipu-2, defaultMode: 0440 } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
    - metadata:
        name: backups
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
