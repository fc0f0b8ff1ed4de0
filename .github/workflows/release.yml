# A tag vX.Y.Z runs `make release` for each architecture, attaches the results to the release, and publishes their images and
# charts to this repository's registry. The secrets COSIGN_KEY and COSIGN_PASSWORD, if set, sign the checksums.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

env:
  REGISTRY: ghcr.io/${{ github.repository }}

jobs:
  build:
    permissions:
      contents: read
    strategy:
      matrix:
        architecture: [amd64, arm64]
    runs-on: ubuntu-24.04
    # Programs that are linked on Debian 12 run on newer systems, but not vice versa. They link glibc dynamically: a static
    # glibc loads the host's NSS modules for a host-name lookup, and can crash in them.
    container: docker.io/library/rust:1.100-bookworm
    defaults:
      run: {shell: bash}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: grep -q "^version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba}
      - uses: actions/setup-node@v4
        with: {node-version: 26}
      - run: |
          git config --global --add safe.directory "$PWD"
          apt-get update
          apt-get install -y --no-install-recommends zstd crossbuild-essential-arm64 qemu-user
          rustup target add aarch64-unknown-linux-gnu
      - run: make release ARCH=${{ matrix.architecture }} PREFIX="${REGISTRY,,}" KEY="${COSIGN_KEY:+env://COSIGN_KEY}"
        env:
          COSIGN_KEY: ${{ secrets.COSIGN_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
      - run: |
          name=warren-${GITHUB_REF_NAME#v}-${{ matrix.architecture }}
          tar -c -C target/dist "$name" | zstd -19 --long -o "$name.tar.zst"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: warren-*.tar.zst

  publish:
    needs: build
    permissions:
      contents: write
      packages: write
      id-token: write # keyless signing uses this workflow's OIDC identity
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v4
        with: {merge-multiple: true}
      - run: for bundle in warren-*.tar.zst; do tar -xf "$bundle"; done
      # AlmaLinux 9 has glibc 2.34, the oldest that the archive supports. Nothing listens on port 1, so a refusal shows that the
      # host name was resolved.
      - name: Check that the archive's programs run on another distribution
        run: |
          mkdir unpacked
          tar -xf warren-*-amd64/warren.tar --strip-components=1 -C unpacked
          docker run --rm --network none -v "$PWD/unpacked:/warren:ro" docker.io/library/almalinux:9 sh -exc '
            /warren/warren-talk --help > /dev/null
            /warren/kubectl-warren --help > /dev/null
            /warren/muc-node log room@rooms.example --store postgres://warren@localhost:1/warren 2>&1 | grep "Connection refused"'
      - uses: sigstore/cosign-installer@v3
      - run: echo "${{ secrets.GITHUB_TOKEN }}" | docker login ghcr.io -u "$GITHUB_ACTOR" --password-stdin
      - run: |
          version=${GITHUB_REF_NAME#v}
          for name in muc-node warren-operator warren-talk; do
            image=${REGISTRY,,}/$name:$version
            for architecture in amd64 arm64; do
              skopeo copy "oci-archive:warren-$version-$architecture/images/$name.tar" "docker://$image-$architecture"
            done
            docker buildx imagetools create -t "$image" "$image-amd64" "$image-arm64"
            cosign sign --yes --recursive "$image"
          done
          for chart in "warren-$version-amd64"/charts/*.tgz; do helm push "$chart" "oci://${REGISTRY,,}/charts"; done
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --generate-notes warren-*.tar.zst
        env:
          GH_TOKEN: ${{ github.token }}
