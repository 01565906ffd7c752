# Publishes the image, the Helm chart, the npm packages and the documentation site from a tag such as v0.2.0.
#
# Repository variables:
#   IMAGE_REPOSITORY   HOST/OWNER/quorate
#   CHART_REPOSITORY   HOST/OWNER/charts, on the same host
#   REGISTRY_USER      user name for that host
# Secret: REGISTRY_PASSWORD, unless the host is GitHub's own registry.
# npm must trust this file by its name: see "Publish a release" in CONTRIBUTING.md.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
  CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
  REGISTRY_USER: ${{ vars.REGISTRY_USER }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - name: Check the variables and the versions
        run: |
          : "${IMAGE_REPOSITORY:?}" "${CHART_REPOSITORY:?}" "${REGISTRY_USER:?}"
          chart=deploy/helm/quorate/Chart.yaml
          for version in "$(jq -r .version package.json)" "$(yq .version "$chart")" "$(yq .appVersion "$chart")"; do
            if [ "v$version" != "$GITHUB_REF_NAME" ]; then
              echo "::error::The tag is $GITHUB_REF_NAME, but package.json or Chart.yaml has the version $version"
              exit 1
            fi
          done

  test:
    needs: check
    uses: ./.github/workflows/tests.yaml
    with:
      tier: all

  # Each architecture builds on its own runner, which also tests its native binding of RocksDB.
  image:
    needs: test
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    env:
      IMAGE: ${{ vars.IMAGE_REPOSITORY }}:${{ github.sha }}-${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v5
      - name: Build
        run: |
          docker build --file deploy/docker/Dockerfile --tag "$IMAGE" \
            --build-arg VERSION="${GITHUB_REF_NAME#v}" --build-arg REVISION="$GITHUB_SHA" .
      - name: Write a key
        run: |
          docker run --detach --name member "$IMAGE"
          trap 'docker logs member' EXIT
          timeout 60 sh -c 'until docker exec member quoratectl put greeting hello; do sleep 1; done'
      - name: Push
        env:
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          docker login "${IMAGE_REPOSITORY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          docker push "$IMAGE"

  chart:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v5
      - name: Log in
        env:
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          docker login "${IMAGE_REPOSITORY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          helm registry login "${CHART_REPOSITORY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
      - name: Publish one image tag for both architectures
        run: |
          docker buildx imagetools create --tag "$IMAGE_REPOSITORY:${GITHUB_REF_NAME#v}" \
            "$IMAGE_REPOSITORY:$GITHUB_SHA-amd64" "$IMAGE_REPOSITORY:$GITHUB_SHA-arm64"
      - name: Publish the chart, with that image as its default
        run: |
          sed -i "s|^  repository: quorate$|  repository: $IMAGE_REPOSITORY|" deploy/helm/quorate/values.yaml
          grep -F "repository: $IMAGE_REPOSITORY" deploy/helm/quorate/values.yaml
          helm package deploy/helm/quorate
          helm push "quorate-${GITHUB_REF_NAME#v}.tgz" "oci://$CHART_REPOSITORY"

  # Runs after the image and the chart, because npm never accepts the same version twice. Each package has its own job,
  # which can be rerun alone.
  npm:
    needs: chart
    strategy:
      fail-fast: false
      matrix:
        folder: [".", ./client/dist/package]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      # Trusted publishing needs npm 11.5.1 or newer. npm 12 also keeps install scripts away from the job's credentials.
      - run: npm install --global npm@12.2.3
      # npm rejects provenance unless this field names the repository. The build copies it to the client's manifest.
      - run: npm pkg set repository.type=git repository.url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm ci
      - run: npm publish ${{ matrix.folder }} --provenance --access public

  site:
    needs: npm
    permissions:
      contents: read
      pages: write
      id-token: write
    uses: ./.github/workflows/site.yaml
