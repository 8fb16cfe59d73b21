# docs/internals/dependencies.md gives the reason for each pinned package.
version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /docs/api, /docs/site]
    schedule:
      interval: weekly
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # The AMQP gateway checks the hashes of its private functions.
      - dependency-name: rhea
      # Their newer releases need Node.js 22.
      - dependency-name: '@aws-sdk/*'
      - dependency-name: '@smithy/*'
      - dependency-name: '@hono/node-server'
        update-types: ['version-update:semver-major']
      - dependency-name: '@peculiar/x509'
        update-types: ['version-update:semver-major']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ['*']
  - package-ecosystem: docker
    directory: /
    schedule:
      interval: monthly
