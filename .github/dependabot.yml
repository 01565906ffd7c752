version: 2

updates:
  - package-ecosystem: npm
    directories: [/, /scripts/site]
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
      # The checkout has the oldest supported versions. nestjs-latest.long.test.ts tests the newest NestJS.
      - dependency-name: "@nestjs/*"
        update-types: [version-update:semver-major]
      - dependency-name: "@types/node"
        update-types: [version-update:semver-major]
      - dependency-name: ioredis-5.8

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
