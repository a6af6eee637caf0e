package authn

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// keywords maps OIDs to their RFC 2253 names. Other attributes are printed as OIDs.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11":                   "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// rawAttribute is a distinguished name attribute with its undecoded value.
type rawAttribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// rawSet is a relative distinguished name, which usually has one attribute.
type rawSet []rawAttribute

// mapSubject returns the user name of a client certificate with the given DER-encoded subject.
func (l *Listener) mapSubject(rawSubject []byte) (string, error) {
	name, err := FormatSubject(rawSubject)
	if err != nil {
		return "", err
	}
	return l.rules.apply(name)
}

// CertificateUsers returns the distinct user names that the listeners give to a client certificate
// with the given DER-encoded subject, in sorted order. It omits listeners that would not log in
// such a client by its certificate.
func (s *Security) CertificateUsers(rawSubject []byte) (names []string) {
	for _, l := range append(slices.Collect(maps.Values(s.listeners)), s.web.listener) {
		if !l.requestsClientCert || l.Protocol.SASL() {
			continue
		}
		if name, err := l.mapSubject(rawSubject); err == nil {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// FormatSubject formats a certificate subject like Java's X500Principal.getName (RFC 2253), as
// Kafka's mapping rules and ACLs expect. pkix.Name is unsuitable because it reorders attributes.
func FormatSubject(rawSubject []byte) (string, error) {
	var raw []asn1.RawValue
	if rest, err := asn1.Unmarshal(rawSubject, &raw); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("parse certificate subject: %v", err)
	}

	// RFC 2253 lists the components in the reverse of their encoded order.
	var parts []string
	for i := len(raw) - 1; i >= 0; i-- {
		var set rawSet
		if _, err := asn1.UnmarshalWithParams(raw[i].FullBytes, &set, "set"); err != nil {
			return "", fmt.Errorf("parse certificate subject: %w", err)
		}

		var all []string
		for _, a := range set {
			all = append(all, a.String())
		}
		parts = append(parts, strings.Join(all, "+"))
	}

	return strings.Join(parts, ","), nil
}

// isString reports whether the value has an ASN.1 string type that is printed as text.
func (a rawAttribute) isString() bool {
	switch a.Value.Tag {
	case asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString,
		asn1.TagUTF8String, tagUniversalString:
		return a.Value.Class == asn1.ClassUniversal
	}
	return false
}

const tagUniversalString = 28

func (a rawAttribute) String() string {
	keyword, known := keywords[a.Type.String()]
	if !known {
		keyword = a.Type.String()
	}

	if !known || !a.isString() {
		return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	return keyword + "=" + escapeDNValue(string(a.Value.Bytes))
}

// escapeDNValue escapes special characters and leading or trailing spaces in a distinguished name
// value.
func escapeDNValue(value string) string {
	var b strings.Builder
	firstNonSpace := len(value) - len(strings.TrimLeft(value, " \r"))
	afterLastNonSpace := len(strings.TrimRight(value, " \r"))

	for at, r := range value {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(",=+<>#;\"\\", r), at < firstNonSpace, at >= afterLastNonSpace:
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}
