package authn

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"regexp"
	"strings"
	"testing"
)

// Expected values come from Java 21's X500Principal.getName and Kafka 4.4's SslPrincipalMapper.
func TestFormatSubjectMatchesJava(t *testing.T) {
	for der, want := range map[string]string{
		"3051310b30090603550406130255533110300e060355040a13074f722c61636c65310d300b060355040b13044a617661310d300b0603550403130444756b653112301006092a864886f70d0109011603622c63":             `1.2.840.113549.1.9.1=#1603622c63,CN=Duke,OU=Java,O=Or\,acle,C=US`,
		"3022310a3008060355040a1301783114300806035504031301613008060355040b130162":                                                                                                           `CN=a+OU=b,O=x`,
		"3027310a3008060355040a1301783119301706035504030c1023613d622b633c643e653b6622675c68":                                                                                                 `CN=\#a\=b\+c\<d\>e\;f\"g\\h,O=x`,
		"305731123010060a0992268993f22c6401011302753131133011060a0992268993f22c64011916036f726731173015060a0992268993f22c64011916076578616d706c653113301106035504030c0a4ac3bc7267656e20c592": `CN=Jürgen Œ,DC=example,DC=org,UID=u1`,
		"304a310b3009060355040613024445310a3008060355040a13016f310b3009060355040813027374310a3008060355040713016c310a30080603550409130173310a30080603550403130178":                           `CN=x,STREET=s,L=l,ST=st,O=o,C=DE`,
		"3027310c300a06035504031303612f62310a30080603550404130173310b3009060355040513023132":                                                                                                 `2.5.4.5=#13023132,2.5.4.4=#130173,CN=a/b`,
		"301c310a30080603550403130171310e300c06032a0304130568656c6c6f":                                                                                                                       `1.2.3.4=#130568656c6c6f,CN=q`,
		"3000": "",
	} {
		raw, err := hex.DecodeString(der)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := FormatSubject(raw); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
	if name, err := FormatSubject([]byte{0x30, 3, 1, 2, 3}); err == nil {
		t.Errorf("invalid subject: got %q, want an error", name)
	}
}

const kafkaExampleRules = `RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,DEFAULT`

func TestMappingRulesMatchKafka(t *testing.T) {
	for _, c := range []struct{ rules, name, want string }{
		{kafkaExampleRules, `CN=Duke,OU=ServiceUsers,O=Org,C=US`, `Duke`},
		{kafkaExampleRules, `CN=duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US`, `duke@sme`},
		{kafkaExampleRules, `cn=Adm.In9,o=x`, `adm.in9`},
		{kafkaExampleRules, `OU=JavaSoft,O=Sun Microsystems,C=US`, `OU=JavaSoft,O=Sun Microsystems,C=US`},
		{`RULE:^CN=(.*?),OU=(.*?)$/$1$21\$x$9/U`, `CN=a,OU=b`, `AB1$X$9`},
		{`RULE:^CN=(.*?),OU=(.*?)$/$1$21\$x$9/U`, `CN=a`, ``},
		{`RULE:CN=(.*?)/$1/`, `CN=abc`, `abc`},
		{`RULE:^CN=a\/b(.*)$/x\/y$1/`, `CN=a/bc`, `x/yc`},
		{`RULE:^CN=(?<cn>[^,]+).*$/${cn}1/`, `CN=alice,O=x`, `alice1`},
		{`DEFAULT, RULE:a/b/`, `a`, `a`},
		{``, `a`, `a`},
	} {
		all, err := parseRules(c.rules)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := all.apply(c.name); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("rules %s: got %q for %s (%v), want %q", c.rules, got, c.name, err, c.want)
		}
	}
	for rules, wantErr := range map[string]string{
		`RULE:a/b`:        "neither",
		`RULE:(a)/${cn}/`: "group",
		`RULE:(a)/$cn/`:   "group",
		`RULE:a/$1/`:      "group",
		`CN=x`:            "neither",
		`RULE:(?=a)b/c/`:  "look-around",
		`RULE:(a)\1/c/`:   "look-around",
	} {
		if _, err := parseRules(rules); err == nil || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%s: %v", rules, err)
		}
	}
}

// An attribute value must never inject another name component, because ACLs and mapping rules match
// the formatted text.
func FuzzNames(f *testing.F) {
	f.Add([]byte("Duke"), []byte("Or,acle"))
	f.Add([]byte("admin,O=acme"), []byte(`x\`))
	f.Add([]byte(" #a+b=c "), []byte{0, 0xff, ','})
	f.Fuzz(func(t *testing.T, cn, o []byte) {
		value := func(at int, text []byte) pkix.RelativeDistinguishedNameSET {
			return pkix.RelativeDistinguishedNameSET{
				{Type: asn1.ObjectIdentifier{2, 5, 4, at}, Value: asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: text}},
			}
		}
		raw, err := asn1.Marshal(pkix.RDNSequence{value(10, o), value(3, cn)})
		if err != nil {
			t.Skip() // cannot occur in a certificate
		}
		name, err := FormatSubject(raw)
		if err != nil {
			t.Fatal(err)
		}
		bare := regexp.MustCompile(`\\(?s:.)`).ReplaceAllString(name, "")
		if strings.Count(bare, ",") != 1 || strings.Count(bare, "=") != 2 || strings.Contains(bare, "+") ||
			!strings.HasPrefix(name, "CN=") || !strings.Contains(bare, ",O=") {
			t.Errorf("CN %q and O %q formatted ambiguously as %q", cn, o, name)
		}
		_, _ = FormatSubject(cn) // invalid input must not panic
	})
}
