package certs

import (
	"bytes"
	"crypto"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"
	"unicode/utf16"
)

// oidPBEWithSHA1And3DES identifies the scheme that Java calls PBEWithSHA1AndDESede. Kafka users
// choose it because older Java versions cannot read PBES2 keys.
var oidPBEWithSHA1And3DES = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 3}

// maxPBEIterations bounds the key derivation time. It matches Java's limit.
const maxPBEIterations = 5_000_000

// encryptedKeyInfo is the EncryptedPrivateKeyInfo structure of PKCS#8.
type encryptedKeyInfo struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

type pbeParams struct {
	Salt       []byte
	Iterations int
}

// decrypt3DES decrypts a key that uses oidPBEWithSHA1And3DES.
func (k encryptedKeyInfo) decrypt3DES(password string) (crypto.PrivateKey, error) {
	var p pbeParams
	_, err := asn1.Unmarshal(k.Algorithm.Parameters.FullBytes, &p)
	hasValidIterations := p.Iterations >= 1 && p.Iterations <= maxPBEIterations
	hasWholeBlocks := len(k.Data)%des.BlockSize == 0
	if err != nil || !hasValidIterations || !hasWholeBlocks {
		return nil, errCorruptKey
	}

	const purposeKey, purposeIV = 1, 2
	block, err := des.NewTripleDESCipher(p.derive(password, purposeKey, 3*des.BlockSize))
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(k.Data))
	cipher.NewCBCDecrypter(block, p.derive(password, purposeIV, des.BlockSize)).CryptBlocks(plain, k.Data)

	// The key is one ASN.1 value, so decoding it as such discards the cipher's padding.
	var unpadded asn1.RawValue
	if _, err := asn1.Unmarshal(plain, &unpadded); err == nil {
		if key, err := x509.ParsePKCS8PrivateKey(unpadded.FullBytes); err == nil {
			return key, nil
		}
	}
	return nil, errors.New("decrypt private key with ssl.key.password: incorrect password")
}

// derive implements the PKCS#12 key derivation function with SHA-1 (RFC 7292, appendix B.2).
func (p pbeParams) derive(password string, purpose byte, size int) []byte {
	var encoded, out []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		encoded = binary.BigEndian.AppendUint16(encoded, unit)
	}
	input := slices.Concat(fillBlocks(p.Salt), fillBlocks(encoded))

	for len(out) < size {
		sum := sha1.Sum(slices.Concat(fillBlocks([]byte{purpose}), input))
		for range p.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)

		for block := range slices.Chunk(input, sha1.BlockSize) {
			carry := 1 // Add the repeated digest plus one to each big-endian block.
			for i := len(block) - 1; i >= 0; i-- {
				carry += int(block[i]) + int(sum[i%sha1.Size])
				block[i] = byte(carry)
				carry >>= 8
			}
		}
	}
	return out[:size]
}

// fillBlocks repeats b up to the next multiple of the SHA-1 block size.
func fillBlocks(b []byte) []byte {
	blocks := (len(b) + sha1.BlockSize - 1) / sha1.BlockSize
	return bytes.Repeat(b, sha1.BlockSize)[:blocks*sha1.BlockSize]
}
