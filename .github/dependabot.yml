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
      # Their releases from January 2027 on need Node.js 22.
      - dependency-name: '@aws-sdk/*'
      - dependency-name: '@smithy/*'
      # Their next major versions are not for Node.js 20.15.
      - dependency-name: '@peculiar/x509'
        update-types: ['version-update:semver-major']
      - dependency-name: '@types/node'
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
