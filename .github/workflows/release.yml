# Tests a version tag, builds its files and attaches them to a draft release.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/gate.yml

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Check that the tag matches the version
        run: test "$GITHUB_REF_NAME" = "v$(jq -r .version deno.json)"
      - run: npx --yes deno@2.9.6 task release
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          # Release assets have no directories. The archive keeps the man pages and
          # completions at the paths that the checksums list.
          mapfile -t files < <(find dist/release -maxdepth 1 -type f)
          archive="dist/proglog-$GITHUB_REF_NAME-all.tar.gz"
          tar -czf "$archive" -C dist/release .
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag \
            --notes-file CHANGELOG.md "${files[@]}" "$archive"
