version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /docs/site, /examples/socket.io]
    schedule:
      interval: weekly
    groups:
      development:
        dependency-type: development
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
