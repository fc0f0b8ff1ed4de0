# Installs one site for each file sites/ROLE/NAME.yaml, on the cluster that Argo CD knows as NAME (docs/argo-cd.md).
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: chat
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: [missingkey=error]
  generators:
  - git:
      repoURL: https://git.example.org/warren.git
      revision: HEAD
      files: [{path: integrations/argo-cd/paired-fleet/sites/*/*.yaml}]
  # A deleted or renamed file must not uninstall a site.
  syncPolicy: {preserveResourcesOnDeletion: true}
  template:
    metadata:
      name: 'chat-{{ .path.filename | trimSuffix ".yaml" }}'
    spec:
      project: default
      source:
        repoURL: https://git.example.org/warren.git
        targetRevision: HEAD
        path: charts/warren-site
        helm:
          releaseName: chat
          valueFiles:
          - /integrations/argo-cd/paired-fleet/common.yaml
          - '/integrations/argo-cd/paired-fleet/{{ .path.basename }}.yaml'
          - '/{{ .path.path }}/{{ .path.filename }}'
      destination:
        name: '{{ .path.filename | trimSuffix ".yaml" }}'
        namespace: 'chat-{{ .path.filename | trimSuffix ".yaml" }}'
      syncPolicy:
        automated: {prune: true, selfHeal: true}
        syncOptions: [CreateNamespace=true]
