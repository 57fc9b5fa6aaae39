# Alert rules for isthmus-operator. deploy/kubernetes/operator.yaml shows how to scrape it.
groups:
  - name: isthmus-application-backups
    rules:
      - alert: IsthmusApplicationBackupLate
        expr: isthmus_operator_backup_schedule_phase{phase="Late"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Backup schedule {{ $labels.object }} is late"
          description: "No complete backup has finished in time."
          runbook: docs/operate/alerts.md#isthmusapplicationbackuplate
      - alert: IsthmusApplicationBackupFailed
        expr: isthmus_operator_backup_schedule_phase{phase=~"Failed|FailedValidation"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Backup schedule {{ $labels.object }} is failing"
          description: "Its last backup is incomplete, or it can't start one."
          runbook: docs/operate/alerts.md#isthmusapplicationbackupfailed
      - alert: IsthmusApplicationBackupCollision
        expr: isthmus_operator_backup_schedule_phase{phase="BackupCollision"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Another cluster writes the backups of {{ $labels.object }}"
          description: "This cluster takes no backups, and the application may be running in both."
          runbook: docs/operate/alerts.md#isthmusapplicationbackupcollision
      - alert: IsthmusApplicationBackupSuspended
        expr: isthmus_operator_backup_schedule_suspended == 1
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "Backup schedule {{ $labels.object }} has been suspended for a day"
          description: "The application gets no backups."
          runbook: docs/operate/alerts.md#isthmusapplicationbackupsuspended
      - alert: IsthmusMigrationLate
        expr: isthmus_operator_migration_schedule_late == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Migration schedule {{ $labels.object }} is late"
          description: "No complete migration has finished in time, so a failover would start old objects."
          runbook: docs/operate/alerts.md#isthmusmigrationlate
      - alert: IsthmusBackupLocationUnavailable
        expr: isthmus_operator_backup_location_available == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Backup location {{ $labels.object }} is unavailable"
          description: "Backups and restores that use it fail."
          runbook: docs/operate/alerts.md#isthmusbackuplocationunavailable
      - alert: IsthmusStandbyErrors
        expr: isthmus_operator_standby_errors == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Standby {{ $labels.object }} could not restore all of the newest backup"
          description: "An activation may be incomplete."
          runbook: docs/operate/alerts.md#isthmusstandbyerrors
      - alert: IsthmusStandbyBackupOld
        expr: isthmus_operator_standby_backup_age_seconds > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup of standby {{ $labels.object }} is over 26 hours old"
          description: "The active cluster has stopped its backups, or the standby does not follow them."
          runbook: docs/operate/alerts.md#isthmusstandbybackupold
      - alert: IsthmusOperatorDown
        expr: up == 0 and on (job, instance) (max_over_time(isthmus_operator_backup_location_available[7d]) or max_over_time(isthmus_operator_migration_schedule_late[7d]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "isthmus-operator at {{ $labels.instance }} can't be scraped"
          description: "Application backups and migrations may have stopped, and no other alert about them can fire."
          runbook: docs/operate/alerts.md#isthmusoperatordown
