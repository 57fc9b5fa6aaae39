# promtool test rules deploy/prometheus/tests/node-down.yml
rule_files: [../alerts.yml]
tests:
  - name: a dead node is told under any job's name, and no other target is
    interval: 1m
    input_series:
      - {series: 'up{job="storage", instance="a1"}', values: 1 1 0+0x60}
      - {series: 'isthmus_node_info{job="storage", instance="a1"}', values: 1 1 stale}
      - {series: 'up{job="storage", instance="b1"}', values: 1+0x62}
      - {series: 'isthmus_node_info{job="storage", instance="b1"}', values: 1+0x62}
      - {series: 'up{job="storage", instance="printer"}', values: 1 1 0+0x60}
    alert_rule_test:
      - eval_time: 1h
        alertname: IsthmusNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: storage, instance: a1}
            exp_annotations:
              summary: a1 is not responding
              description: No other node can reach it, or it can't be scraped.
              runbook: docs/runbook.md#isthmusnodedown
