# Builds the documentation site, and on main publishes it to GitHub Pages. A dead link fails the build.
name: docs
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
permissions:
  contents: read
concurrency: docs-${{ github.ref }}
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci && npm ci --prefix docs/site && npm run build --prefix docs/site
        env:
          BASE_PATH: /${{ github.event.repository.name }} # remove it for a custom domain
      - uses: actions/upload-pages-artifact@v5
        with:
          path: docs/site/build/site

  publish:
    if: github.ref == 'refs/heads/main'
    needs: build
    runs-on: ubuntu-latest
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
