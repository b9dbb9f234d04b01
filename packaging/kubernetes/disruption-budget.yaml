# A cluster with three voters needs two of them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: polity
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: polity
