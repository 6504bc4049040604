{{- if .Values.definition }}
{{ .Files.Get "definition/redisgroups.yaml" }}
---
{{ .Files.Get "definition/redisbackups.yaml" }}
{{- end }}
