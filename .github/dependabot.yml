version: 2

updates:
  - package-ecosystem: npm
    directories: [/, /scripts/api-docs, /scripts/site]
    schedule:
      interval: weekly
    # Versions are pinned exactly.
    versioning-strategy: increase
    # A compromised release is usually withdrawn within days. Security updates do not wait.
    cooldown:
      default-days: 7
    groups:
      development:
        dependency-type: development
        update-types: [minor, patch]
    ignore:
      # The types follow the oldest supported Node.js.
      - dependency-name: "@types/node"
        update-types: [version-update:semver-major]
      - dependency-name: ioredis-5.8
      - dependency-name: node-cron-4.6

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
