# Installs the operator on the cluster of each site that values.yaml lists (docs/incident-room.md).
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: warren
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: [missingkey=error]
  generators:
  - matrix:
      generators:
      - git:
          repoURL: https://git.example.org/warren.git
          revision: HEAD
          files: [{path: integrations/argo-cd/equal-sites/values.yaml}]
      - list:
          elements: []
          elementsYaml: '{{ .equalSites.sites | toJson }}'
  syncPolicy: {preserveResourcesOnDeletion: true}
  template:
    metadata:
      name: 'warren-{{ .name }}'
    spec:
      project: default
      source:
        repoURL: https://git.example.org/warren.git
        targetRevision: HEAD
        path: charts/warren
        helm:
          releaseName: warren
          parameters: [{name: image.registry, value: '{{ .image.registry }}'}]
      destination:
        name: '{{ .name }}'
        namespace: warren-system
      syncPolicy:
        automated: {prune: true, selfHeal: true}
        syncOptions: [CreateNamespace=true, ServerSideApply=true]
