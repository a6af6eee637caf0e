package certs

import (
	"bytes"
	"encoding/pem"
	"errors"
	"slices"
	"testing"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

func TestJKS(t *testing.T) {
	own, other, store, file := newTestCerts(t), newTestCerts(t), keystore.New(), new(bytes.Buffer)
	decode := func(text []byte) keystore.Certificate {
		block, _ := pem.Decode(text)
		return keystore.Certificate{Type: "X.509", Content: block.Bytes}
	}
	if err := errors.Join(
		store.SetPrivateKeyEntry("a", keystore.PrivateKeyEntry{
			PrivateKey:       decode(own.key).Content,
			CertificateChain: []keystore.Certificate{decode(own.certificate), decode(own.ca)},
		}, []byte("key")),
		store.SetTrustedCertificateEntry("b", keystore.TrustedCertificateEntry{Certificate: decode(other.ca)}),
		store.Store(file, []byte("store")),
	); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		store        Store
		asTrustStore bool
		want         []byte
	}{
		{Store{Password: "store", KeyPassword: "key"}, false, slices.Concat(own.certificate, own.ca, own.key)},
		{Store{Password: "store"}, false, nil},
		{Store{KeyPassword: "key"}, false, nil},
		{Store{Password: "store", Type: "PKCS12"}, true, slices.Concat(own.certificate, other.ca)},
		{Store{Type: "JKS"}, true, slices.Concat(own.certificate, other.ca)},
		{Store{Password: "wrong"}, true, nil},
	} {
		chain, key, err := c.store.ToPEM(file.Bytes(), c.asTrustStore)
		if got := slices.Concat(chain, key); (err != nil) != (c.want == nil) || !bytes.Equal(got, c.want) {
			t.Errorf("%+v: got %v and\n%s\nwant\n%s", c.store, err, got, c.want)
		}
	}
}
