# A cluster with three voters needs two of them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: polity
spec:
  maxUnavailable: 1
  # Without a majority no pod is ready, and by default no machine could then be drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: polity
