# Three sites from one template. docs/server/deploy.md explains it.
#   (umask 077; for name in password secret; do printf %s "$(openssl rand -hex 32)" > $name; done)
#   kubectl create secret generic quipu --from-file=password --from-file=secret
#   kubectl apply --filename deploy/kubernetes.yaml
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
      securityContext: { runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999 }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: quipu }
      containers:
        - name: quipu
          # Build it from deploy/Dockerfile, and put the name in your registry here.
          image: quipu
          imagePullPolicy: IfNotPresent
          args: [serve]
          # Kubernetes first evicts the pods that use more than they request. Adjust the memory to your data.
          resources:
            requests: { cpu: "1", memory: 2Gi }
          env:
            - name: QUIPU_SITE
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Sentinel clients get this address, also those in other namespaces.
            - name: QUIPU_ANNOUNCE
              value: $(QUIPU_SITE).quipu-sites.$(NAMESPACE).svc:6379
            # List every replica.
            - name: QUIPU_PEER
              value: quipu-0.quipu-sites.$(NAMESPACE).svc:6379,quipu-1.quipu-sites.$(NAMESPACE).svc:6379,quipu-2.quipu-sites.$(NAMESPACE).svc:6379
            - name: QUIPU_FAILOVER
              value: "yes"
            # A majority has each acknowledged write. List the prefixes that must never wait instead.
            - name: QUIPU_CONSISTENCY
              value: strong,likes:=local,cart:=local
            - name: QUIPU_PORT
              value: "6379"
            - name: QUIPU_METRICS
              value: 0.0.0.0:9100
            - name: QUIPU_REQUIREPASS
              valueFrom: { secretKeyRef: { name: quipu, key: password } }
            # Kubernetes updates the file, so the secret can be rotated without a restart.
            - name: QUIPU_SECRET_FILE
              value: /etc/quipu/secret
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: metrics, containerPort: 9100 }
          # Releases up to 0.1.4 answer only after they have read their data directory. This allows an hour for that.
          startupProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: { path: /health, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 12
          # The service sends no client to a site that is cut off from the leader.
          readinessProbe:
            httpGet: { path: "/ready?needs=home", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /etc/quipu, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: quipu, defaultMode: 0440, items: [{ key: secret, path: secret }] }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
