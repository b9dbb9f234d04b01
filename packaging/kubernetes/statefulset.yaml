apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: polity
spec:
  serviceName: polity
  replicas: 3
  # After an outage no pod is ready until most of them run. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: polity
  template:
    metadata:
      labels:
        app.kubernetes.io/name: polity
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: polity
      containers:
        - name: polity
          image: polity
          command: [/usr/bin/tini, --, /bin/sh, /etc/polity/start.sh]
          env:
            # The root of the volume belongs to root, so the node gets a directory below it.
            - { name: POLITY_DATA, value: /var/lib/polity/node }
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: POD_DNS_NAME, value: $(POD_NAME).polity.$(POD_NAMESPACE).svc.cluster.local }
          ports:
            - { name: quic, containerPort: 4870, protocol: UDP }
            - { name: tcp, containerPort: 4870, protocol: TCP }
          # The API listens on loopback and needs a token, so the probes are commands.
          # A new node answers only after it has fetched the ledger. It gets an hour for that.
          startupProbe:
            exec: { command: [polity, node, describe] }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          # Depends on no other node, so that an outage elsewhere restarts nothing here.
          livenessProbe:
            exec: { command: [polity, node, describe] }
            periodSeconds: 30
            timeoutSeconds: 20
            failureThreshold: 4
          # Needs a majority of the cluster, so that updates and evictions wait for one.
          readinessProbe:
            exec: { command: [polity, cluster, status, --current] }
            periodSeconds: 15
            timeoutSeconds: 10
          # A node runs one task for each processor, and a task may ask for 5 GiB (`task_bytes`).
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { cpu: "2", memory: 12Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/polity }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/polity, readOnly: true }
            - { name: invitations, mountPath: /run/invitations, readOnly: true }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: { name: polity }
        # Optional, because you can delete the Secret once all pods have joined.
        - name: invitations
          secret: { secretName: polity-invitations, optional: true, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
