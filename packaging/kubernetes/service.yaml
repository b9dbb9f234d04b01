# Gives each pod a name that outlasts its IP address.
apiVersion: v1
kind: Service
metadata:
  name: polity
spec:
  clusterIP: None
  # A pod is ready only after it has found the others, so their names must resolve before that.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: polity
  ports:
    - { name: quic, port: 4870, protocol: UDP }
    - { name: tcp, port: 4870, protocol: TCP }
