# Builds the packages and the image. For a tag it also makes a draft release, which a maintainer publishes.
name: release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  tests:
    if: github.ref_type == 'tag'
    uses: ./.github/workflows/all.yml

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 24
          package-manager-cache: false
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: |
          version=$(node -p "require('./package.json').version")
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "The tag is $GITHUB_REF_NAME, but package.json says $version"; exit 1; }
      - run: sudo apt-get update && sudo apt-get install -y rpm
      - run: npm ci
      - run: npm run package
      - run: sha256sum --check SHA256SUMS
        working-directory: dist/packages
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist/packages/
          if-no-files-found: error

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 24
          package-manager-cache: false
      - run: npm ci
      - run: npm run package -- --only deb --arch x64
      - name: Build, try and save the image
        run: |
          version=$(node -p "require('./package.json').version")
          docker build -f packaging/image/Containerfile -t "matriarch:$version" \
            --build-arg "VERSION=$version" --build-arg "REVISION=$GITHUB_SHA" .
          [ "$(docker run --rm --network none --entrypoint matriarch "matriarch:$version" --version)" = "matriarch $version" ]
          mkdir dist/saved
          cd dist/saved
          file=matriarch-image-$version-amd64.tar.gz
          docker save "matriarch:$version" | gzip > "$file"
          sha256sum "$file" > "$file.sha256"
      - uses: actions/upload-artifact@v7
        with:
          name: image
          path: dist/saved/
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: [tests, packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: assets
          merge-multiple: true
      - name: Make the draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" '/^## / { inside = ($2 == version); next } inside' CHANGELOG.md > notes.md
          gh release create "$GITHUB_REF_NAME" assets/* --draft --verify-tag --notes-file notes.md
