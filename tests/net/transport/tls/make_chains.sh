#!/usr/bin/env bash
# Writes the certificates in chains/ with OpenSSL, which must accept each chain.
# NAME.pem holds a leaf for localhost, its intermediates and, last, its CA. All leaves
# share the key in leaf-key.pem.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)/chains
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

DAYS=36500
PSS="-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen"
LEAF="subjectAltName=DNS:localhost,IP:127.0.0.1"
CA="basicConstraints=critical,CA:TRUE"

# new_key FILE KIND, where KIND is a curve, a number of RSA bits, or an algorithm
new_key() {
  case $2 in
    P-*) openssl genpkey -algorithm EC -pkeyopt "ec_paramgen_curve:$2" -out "$1" ;;
    [0-9]*) openssl genpkey -quiet -algorithm RSA -pkeyopt "rsa_keygen_bits:$2" -out "$1" ;;
    *) openssl genpkey -algorithm "$2" -out "$1" ;;
  esac
}

# issue NAME COMMON_NAME ISSUER EXTENSIONS [OPTIONS]; an ISSUER of NAME is self-signed.
issue() {
  local signer=(-CA "$3.pem" -CAkey "$3.key") extensions=(-extfile extensions)
  [[ $3 != "$1" ]] || signer=(-signkey "$1.key")
  [[ -n $4 ]] || extensions=()
  echo "$4" >extensions
  # shellcheck disable=SC2086
  openssl req -new -key "$1.key" -subj "/CN=$2" |
    openssl x509 -req "${signer[@]}" "${extensions[@]}" -days $DAYS ${5:-} -out "$1.pem"
}

# root NAME KEY_KIND [EXTENSIONS]
root() {
  new_key "$1.key" "$2"
  issue "$1" "$1" "$1" "${3-$CA}"
}

# chain FILE OPTIONS ISSUER... writes a leaf, followed by its issuers.
chain() {
  local file=$out/$1.pem options=$2 issuers=("${@:3}")
  issue leaf localhost "$3" "$LEAF" "$options"
  cat leaf.pem "${issuers[@]/%/.pem}" >"$file"
  openssl verify -auth_level 0 -CAfile "${issuers[-1]}.pem" -untrusted "$file" leaf.pem
}

new_key leaf.key P-256
cp leaf.key "$out/../leaf-key.pem"

for kind in P-256 P-384 P-521 2048 1024 6144 ed25519 ed448; do root "$kind" "$kind"; done
chain p256_sha512 -sha512 P-256
chain p384_sha256 -sha256 P-384
chain p521_sha256 -sha256 P-521
chain p521_sha512 -sha512 P-521
chain ed25519 "" ed25519
chain rsa2048_sha384 -sha384 2048
chain rsa2048_pss_sha256 "-sha256 $PSS:digest" 2048
chain rsa2048_pss_sha512 "-sha512 $PSS:digest" 2048
chain rsa6144_sha256 -sha256 6144
chain rsa6144_pss_sha384 "-sha384 $PSS:digest" 6144

root old P-256 ""
chain version_1_root "" old

new_key middle.key P-521
issue middle middle 2048 "$CA" "$PSS:digest"
chain intermediate "" middle 2048

root constrained P-256 "$CA
nameConstraints=critical,permitted;DNS:localhost,permitted;IP:127.0.0.0/255.0.0.0"
chain name_constraints "" constrained

# The old key of a CA certifies its new key, which does not count as an intermediate.
root renewed P-256 "$CA,pathlen:0"
new_key successor.key P-256
issue successor renewed renewed "$CA,pathlen:0"
chain new_key_of_ca "" successor renewed

# The default of `openssl req -x509`: the server's certificate is its own CA.
issue leaf localhost leaf "$CA
$LEAF"
cp leaf.pem "$out/self_signed.pem"

# The runtime accepts none of these signatures.
chain unsupported_sha1 -sha1 2048
chain unsupported_rsa1024 "" 1024
chain unsupported_ed448 "" ed448
chain unsupported_pss_salt "$PSS:max" 2048
