# Publishes the packages, the clients, the image and the chart of a tag. See docs/contributing/releases.md.
# test/outside/project/release.test.ts runs the steps that have an id and a script.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  check:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - id: check
        name: Check the tag and the settings
        run: |
          version=$(node --print 'require("./packages/tidegate/package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but the packages are $version. Make the tag with npm version."
            exit 1
          fi
          if [ -z "$REGISTRY" ]; then
            echo "::error::Set the repository's variable REGISTRY to the host of a container registry."
            exit 1
          fi
      - id: known
        name: Check that npm has the packages, since a trusted publisher cannot create one
        run: |
          for folder in $(node scripts/list-packages.mjs); do
            name=$(node --print "require('./packages/$folder/package.json').name")
            if ! npm view "$name" name > /dev/null; then
              echo "::error::Publish $name once by hand. See docs/contributing/releases.md."
              exit 1
            fi
          done

  ci:
    needs: check
    uses: ./.github/workflows/ci.yml
    with:
      release: true

  image:
    needs: ci
    runs-on: ubuntu-latest
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      # Helm uses this login too.
      - uses: docker/login-action@v4
        with:
          registry: ${{ env.REGISTRY }}
          username: ${{ vars.REGISTRY_USER || github.actor }}
          password: ${{ secrets.REGISTRY_TOKEN || github.token }}
      - id: names
        uses: docker/metadata-action@v6
        with:
          images: ${{ env.REGISTRY }}/${{ github.repository }}
          tags: type=semver,pattern={{version}}
      - uses: docker/build-push-action@v7
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          tags: ${{ steps.names.outputs.tags }}
          labels: ${{ steps.names.outputs.labels }}
          provenance: mode=max
          push: true
      - id: chart
        name: Publish the chart, with this image as its default
        run: |
          image="$REGISTRY/${GITHUB_REPOSITORY,,}"
          sed -i "s|^  repository: tidegate\$|  repository: $image|" deploy/helm/values.yaml
          helm package deploy/helm --destination "$RUNNER_TEMP"
          helm push "$RUNNER_TEMP/tidegate-${GITHUB_REF_NAME#v}.tgz" "oci://${image%/*}/charts"

  packages:
    # After the image, because npm never accepts a version a second time.
    needs: image
    runs-on: ubuntu-latest
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - id: install
        run: npm ci && npm run build
      - id: packages
        name: Publish the packages that npm does not have yet
        env:
          NPM_CONFIG_PROVENANCE: "true"
        run: |
          version=${GITHUB_REF_NAME#v}
          address="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
          if [[ $version == *-* ]]; then tag=next; else tag=latest; fi
          folders=$(node scripts/list-packages.mjs)
          for folder in $folders; do
            directory=packages/$folder
            name=$(node --print "require('./$directory/package.json').name")
            if npm view "$name@$version" version > /dev/null 2>&1; then continue; fi
            npm pkg set --workspace "$name" homepage="$address" bugs="$address/issues" \
              repository.type=git repository.url="git+$address.git" repository.directory="$directory"
            npm publish --workspace "$name" --access public --tag "$tag"
          done

  wheel:
    needs: ci
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      # A job of its own, so that no build tool may publish.
      - id: wheel
        run: python3 -m pip wheel --no-deps --wheel-dir "$RUNNER_TEMP/wheel" clients/python
      - uses: actions/upload-artifact@v7
        with:
          name: wheel
          path: ${{ runner.temp }}/wheel

  python:
    needs: [packages, wheel]
    runs-on: ubuntu-latest
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: wheel
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          skip-existing: true

  go:
    needs: packages
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - id: go
        name: Tag the Go module, under the path from which go get fetches it
        run: |
          tag=clients/go/$GITHUB_REF_NAME
          if git ls-remote --exit-code origin "refs/tags/$tag"; then exit 0; fi
          module=${GITHUB_SERVER_URL#*://}/$GITHUB_REPOSITORY/clients/go
          major=${GITHUB_REF_NAME%%.*}
          if [[ $major != v[01] ]]; then module=$module/$major; fi
          git switch --detach
          sed -i "1s|.*|module $module|" clients/go/go.mod
          find clients/go -name '*.go' -exec sed -i -E "s|^\t\"tidegate(/.*)?\"\$|\t\"$module\1\"|" {} +
          git -c user.name=Release -c user.email=release@example.com commit --all --message "The Go module $GITHUB_REF_NAME"
          git push origin "HEAD:refs/tags/$tag"
