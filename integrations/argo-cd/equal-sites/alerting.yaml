# Sends the alerts of the namespace payments to its room, with the Prometheus Operator (docs/incident-room.md). Add the labels
# that your alertmanagerConfigSelector and ruleSelector require.
apiVersion: monitoring.coreos.com/v1alpha1
kind: AlertmanagerConfig
metadata: {name: warren, namespace: payments}
spec:
  route:
    receiver: warren
    groupBy: [alertname]
    routes:
    - {matchers: [{name: alertname, matchType: '=', value: Watchdog}], groupWait: 0s, groupInterval: 15s, repeatInterval: 15s}
  receivers:
  - name: warren
    webhookConfigs: [{urlSecret: {name: payments-incidents-webhook-alerts, key: url}, sendResolved: true}]
---
# The route above gets only alerts with the label namespace=payments, which the cluster's own Watchdog lacks.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: watchdog, namespace: payments}
spec:
  groups:
  - {name: watchdog, rules: [{alert: Watchdog, expr: vector(1), labels: {namespace: payments}}]}
