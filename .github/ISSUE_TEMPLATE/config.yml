blank_issues_enabled: true
contact_links:
  - name: Security vulnerability
    url: https://github.com/troupe-mq/troupe/security/advisories/new
    about: Report vulnerabilities privately, not in an issue.
  - name: Troubleshooting
    url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/troubleshooting.md
    about: Look up an error message or a symptom.
