package authn

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"strings"
)

// keywords are the attributes that RFC 2253 has names for; others are told by their OIDs.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// rawAttribute is an attribute of a name with its value as it stands in the certificate.
type rawAttribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// rawSet is a set of them: nearly always one.
type rawSet []rawAttribute

// nameOf returns a certificate's subject as Java's X500Principal.getName does (RFC 2253), which is
// what Kafka's rules and ACLs are written for. pkix.Name cannot: it puts attributes in an order of
// its own.
func nameOf(rawSubject []byte) (string, error) {
	var raw []asn1.RawValue
	if rest, err := asn1.Unmarshal(rawSubject, &raw); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("the certificate's subject cannot be read: %v", err)
	}
	var parts []string
	for i := len(raw) - 1; i >= 0; i-- {
		var set rawSet
		if _, err := asn1.UnmarshalWithParams(raw[i].FullBytes, &set, "set"); err != nil {
			return "", fmt.Errorf("the certificate's subject cannot be read: %w", err)
		}
		var all []string
		for _, a := range set {
			all = append(all, a.String())
		}
		parts = append(parts, strings.Join(all, "+"))
	}
	return strings.Join(parts, ","), nil
}

// text reports whether a value is of one of the types of strings that are shown as such.
func (a rawAttribute) text() bool {
	switch a.Value.Tag {
	case asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString, asn1.TagUTF8String, tagUniversalString:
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
	if !known || !a.text() {
		return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	return keyword + "=" + escaped(string(a.Value.Bytes))
}

// escaped puts a backslash before what has a meaning in a name, and before blanks at its ends.
func escaped(value string) string {
	var b strings.Builder
	lead := len(value) - len(strings.TrimLeft(value, " \r"))
	trail := len(strings.TrimRight(value, " \r"))
	for at, r := range value {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(",=+<>#;\"\\", r), at < lead, at >= trail:
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}
