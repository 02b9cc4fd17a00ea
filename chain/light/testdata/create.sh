#!/usr/bin/env bash
# Creates the timestamps in this directory with OpenSSL and throw-away keys. The `.header` files
# are inputs: two block headers, the second with a time in 2027.
set -euo pipefail
cd "$(dirname "$0")"
readonly HERE=$PWD
keys=$(mktemp -d)
trap 'rm -r "$keys"' EXIT
cd "$keys"

cat > openssl.cnf <<'END'
[ca]
basicConstraints = critical,CA:true
keyUsage = critical,keyCertSign
[authority]
extendedKeyUsage = critical,timeStamping
[web]
extendedKeyUsage = critical,serverAuth,timeStamping
[plain]
basicConstraints = CA:false
[sha256]
default_policy = 1.2.3.4
digests = sha256, sha512
serial = serial
signer_digest = sha256
accuracy = secs:1, millisecs:500
[sha512]
default_policy = 1.2.3.4
digests = sha256, sha512
serial = serial
signer_digest = sha512
ess_cert_id_alg = sha1
clock_precision_digits = 3
END

key() { # NAME ALGORITHM...
  openssl genpkey -quiet -out "$1.key" -algorithm "${@:2}"
}
certificate() { # NAME EXTENSIONS ISSUER
  openssl req -new -key "$1.key" -subj "/O=Example/CN=$1" -out "$1.csr"
  if [[ $1 == "$3" ]]; then
    openssl x509 -req -in "$1.csr" -key "$1.key" -days 10000 -extfile openssl.cnf \
      -extensions "$2" -out "$1.pem"
  else
    openssl x509 -req -in "$1.csr" -CA "$3.pem" -CAkey "$3.key" -CAcreateserial -days 9000 \
      -extfile openssl.cnf -extensions "$2" -out "$1.pem"
  fi
}
reply() { # NAME REQUEST SIGNER SECTION [CHAIN]
  openssl ts -reply -config openssl.cnf -section "$4" -queryfile "$2" -signer "$3.pem" \
    -inkey "$3.key" ${5:+-chain "$5.pem"} -out "$HERE/$1.tsr"
}
# Wraps a token in a response. Lengths above 255 take two bytes.
respond() { # NAME < TOKEN
  local token length
  token=$(xxd -p | tr -d '\n')
  length=$((${#token} / 2 + 5))
  printf '3082%04x3003020100%s' "$length" "$token" | xxd -r -p > "$HERE/$1.tsr"
}
# Signs any content with any certificate, which `openssl ts` refuses to do.
forge() { # NAME CONTENT SIGNER
  openssl cms -sign -binary -nodetach -cades -outform DER -signer "$3.pem" -inkey "$3.key" \
    -econtent_type 1.2.840.113549.1.9.16.1.4 -in "$2" | respond "$1"
}

{
  key root RSA -pkeyopt rsa_keygen_bits:2048
  key intermediate RSA -pkeyopt rsa_keygen_bits:2048
  key authority RSA -pkeyopt rsa_keygen_bits:2048
  key p256-root EC -pkeyopt ec_paramgen_curve:P-256
  key p384 EC -pkeyopt ec_paramgen_curve:P-384
  key web EC -pkeyopt ec_paramgen_curve:P-256
  key plain EC -pkeyopt ec_paramgen_curve:P-256
  certificate root ca root
  certificate intermediate ca root
  certificate authority authority intermediate
  certificate p256-root ca p256-root
  certificate p384 authority p256-root
  certificate web web p256-root
  certificate plain plain p256-root
  echo 01 > serial

  openssl ts -query -data "$HERE/block.header" -sha256 -cert -no_nonce -out block.tsq
  openssl ts -query -data "$HERE/block.header" -sha512 -out sha512.tsq
  openssl ts -query -data "$HERE/block.header" -md5 -out md5.tsq
  openssl ts -query -data "$HERE/late.header" -sha256 -cert -out late.tsq
  reply rsa block.tsq authority sha256 intermediate
  reply p384 block.tsq p384 sha512
  reply no-certificate sha512.tsq p384 sha512
  reply late late.tsq p384 sha256
  reply refused md5.tsq p384 sha256 || true

  openssl ts -reply -in "$HERE/p384.tsr" -token_out -out token
  openssl cms -verify -noverify -inform DER -in token -out content
  sed -b 's/20[0-9][0-9]\([0-9]\{10\}\.\?[0-9]*Z\)/2099\1/' content > expired
  forge forged content p384
  forge expired expired p384
  forge web content web
  forge plain content plain
} > log 2>&1 || { cat log; exit 1; }

cp block.tsq root.pem p256-root.pem p384.pem "$HERE/"
