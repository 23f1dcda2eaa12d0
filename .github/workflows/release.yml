# Tests a version tag, and publishes its release. A run that failed can be repeated.
# CONTRIBUTING.md lists the secrets and settings that this needs.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

# Two runs of one tag must not publish at the same time.
concurrency: release-${{ github.ref }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npx --yes "deno@$(cat .dvmrc)" task release:check "$GITHUB_REF_NAME"

  test:
    needs: check
    uses: ./.github/workflows/ci.yml

  publish:
    needs: test
    # The runner has buildah, skopeo, helm and gh.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      artifact-metadata: write
      attestations: write
      contents: write
      id-token: write
      packages: write
    env:
      IMAGE: ghcr.io/${{ github.repository }}
      CHARTS: ghcr.io/${{ github.repository_owner }}/charts
      NPM_REGISTRY: https://registry.npmjs.org
      REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          registry-url: ${{ env.NPM_REGISTRY }}
      - run: sudo apt-get update && sudo apt-get install -y minisign
      - run: npx --yes "deno@$(cat .dvmrc)" task release --image "$IMAGE" --repository "$REPOSITORY"
      - name: Log in to the container registry
        run: docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - name: Publish
        id: publish
        run: >-
          npx --yes "deno@$(cat .dvmrc)" task release:publish --image "$IMAGE" --charts "$CHARTS"
          --npm-registry "$NPM_REGISTRY" --repository "$REPOSITORY" --outputs "$GITHUB_OUTPUT"
        env:
          GH_TOKEN: ${{ github.token }}
          MINISIGN_SECRET_KEY: ${{ secrets.MINISIGN_SECRET_KEY }}
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
          NPM_CONFIG_PROVENANCE: "true"
      - name: Attest the provenance of the files
        uses: actions/attest@v4
        with:
          subject-checksums: dist/release/SHA256SUMS
      - name: Attest the provenance of the image
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.publish.outputs.image }}
          subject-digest: ${{ steps.publish.outputs.digest }}
          push-to-registry: true
      - name: Attest the SBOM of the image
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.publish.outputs.image }}
          subject-digest: ${{ steps.publish.outputs.digest }}
          sbom-path: ${{ steps.publish.outputs.sbom }}
          push-to-registry: true
