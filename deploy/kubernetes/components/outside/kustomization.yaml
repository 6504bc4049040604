# For Sentinel clients outside the cluster: a second port, which answers with the addresses in the annotations
# vedette.dev/outside. docs/statefulset/access.md has the steps.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - outside.yaml
patches:
  - target:
      kind: StatefulSet
      name: vedette
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --vedette
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: outside-port
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: "26380"
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value:
          name: outside
          containerPort: 26380
