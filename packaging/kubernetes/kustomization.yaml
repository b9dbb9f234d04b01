# Three machines of one owner: docs/operate/kubernetes.md. The namespace is not among the resources, so
# that `kubectl delete -k` leaves the volumes with the nodes' keys.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: polity
labels:
  - pairs:
      app.kubernetes.io/name: polity
    includeSelectors: true
images:
  # No image is published. Name the one that you have built and pushed.
  - name: polity
    newName: registry.example.org/polity
    newTag: my-build
resources:
  - service.yaml
  - statefulset.yaml
  - disruption-budget.yaml
configMapGenerator:
  - name: polity
    files:
      - config.toml
      - start.sh
