# Builds, signs and publishes the release of a tag such as v0.3.0. See docs/internals/releasing.md.
name: Release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  suites:
    strategy:
      fail-fast: false
      matrix:
        schedule: [night, release]
    uses: ./.github/workflows/schedule.yml
    with:
      schedule: ${{ matrix.schedule }}
  release:
    needs: [test, suites]
    runs-on: ubuntu-24.04 # includes buildah, skopeo and helm
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    env:
      # A host and a path, such as registry.example.com/team. Without it, image and chart are only attached.
      OCI_REPOSITORY: ${{ vars.OCI_REPOSITORY }}
      # The URL of an npm registry. Without it, the packages are only attached.
      NPM_REGISTRY: ${{ vars.NPM_REGISTRY }}
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - run: npm run release
      - uses: actions/attest-build-provenance@e8998f949152b193b063cb0ec769d69d929409be # v2.4.0
        with:
          subject-checksums: dist/SHA256SUMS
      - name: Push the image and the chart
        if: env.OCI_REPOSITORY != ''
        env:
          OCI_USER: ${{ vars.OCI_USER || github.actor }}
          OCI_PASSWORD: ${{ secrets.OCI_PASSWORD || github.token }}
        run: |
          version="${GITHUB_REF_NAME#v}"
          for program in skopeo "helm registry"; do
            $program login "${OCI_REPOSITORY%%/*}" --username "$OCI_USER" --password-stdin <<<"$OCI_PASSWORD"
          done
          skopeo copy --all "oci-archive:dist/ledgermq-image-$version.tar" "docker://$OCI_REPOSITORY/ledgermq:$version"
          helm push "dist/ledgermq-chart-$version.tgz" "oci://$OCI_REPOSITORY/charts"
      # Only now, because it also redirects installs to this registry.
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        if: env.NPM_REGISTRY != ''
        with:
          node-version: 26
          registry-url: ${{ vars.NPM_REGISTRY }}
      - name: Publish the npm packages
        if: env.NPM_REGISTRY != ''
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          for name in ledgermq-client ledgermq-nestjs ledgermq-fastify ledgermq; do
            [ -n "$(npm view "$name@${GITHUB_REF_NAME#v}" version 2>/dev/null)" ] ||
              npm publish "./dist/$name-${GITHUB_REF_NAME#v}.tgz"
          done
      # Last, because it fails if the release exists: a run that failed above can be repeated.
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" '/^## / { on = $2 == version; next } on' CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" dist/* --repo "$GITHUB_REPOSITORY" --verify-tag --notes-file "$RUNNER_TEMP/notes.md"
