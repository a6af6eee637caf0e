package javacompat

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Supported Java connection properties are translated, and unsupported security settings are
// rejected.
func TestCommandConfig(t *testing.T) {
	got, err := translateConnectionSettings(map[string]string{
		"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512", "request.timeout.ms": "1000",
		"ssl.truststore.type": "PEM", "ssl.truststore.location": "ca.pem",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="a b" password="c\"d;";`,
	})
	want := []string{
		"sasl.mechanism=SCRAM-SHA-512", "sasl.password=c\"d;", "sasl.username=a b", "security.protocol=SASL_SSL",
		"ssl.ca.location=ca.pem",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q %v, want %q", got, err, want)
	}
	got, err = translateConnectionSettings(map[string]string{
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="ID" password="x" tokenauth="true";`,
	})
	if want := []string{"sasl.password=x", "sasl.tokenauth=true", "sasl.username=ID"}; err != nil ||
		!slices.Equal(got, want) {
		t.Errorf("%q %v, want %q", got, err, want)
	}
	got, err = translateConnectionSettings(map[string]string{
		"sasl.jaas.config": `PlainLoginModule required username='a' password="b//c" /* password="old" */ // username="old"` +
			"\n;",
	})
	if want := []string{"sasl.password=b//c", "sasl.username=a"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("with comments: %q %v, want %q", got, err, want)
	}
	for name, set := range map[string]map[string]string{
		"no user":                         {"sasl.jaas.config": "org.example.Kerberos required;"},
		"a BCFKS store":                   {"ssl.truststore.type": "BCFKS", "ssl.truststore.location": "x"},
		"host name verification disabled": {"ssl.endpoint.identification.algorithm": ""},
	} {
		if got, err := translateConnectionSettings(set); err == nil {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestParseDuration(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	for iso, want := range map[string]string{"PT1H": "1h0m0s", "P2DT3M4S": "48h3m4s", "pt5s": "5s"} {
		if got, err := ParseDuration(iso, now); now.Sub(time.UnixMilli(got.N)).String() != want || err != nil {
			t.Errorf("%s: %v %v, want %s", iso, got, err, want)
		}
	}
	for _, wrong := range []string{
		"", "P", "1h", "PT", "PT1.5H", "P99999999999999999999D", "PT99999999999999999999H",
		"P768614336404564651D", "P20001D",
	} {
		if got, err := ParseDuration(wrong, now); err == nil {
			t.Errorf("parse %q: got %v, want an error", wrong, got)
		}
	}
}

func TestFormatDouble(t *testing.T) {
	for n, want := range map[float64]string{
		0:        "0.0",
		50:       "50.0",
		0.5:      "0.5",
		1048576:  "1048576.0",
		1e7:      "1.0E7",
		10485760: "1.048576E7",
		0.0001:   "1.0E-4",
	} {
		if got := FormatDouble(n); got != want {
			t.Errorf("%v is %s, want %s", n, got, want)
		}
	}
}

func TestDateFormatter(t *testing.T) {
	at := time.Date(2026, 1, 2, 15, 4, 5, 67e6, time.UTC)
	for pattern, want := range map[string]string{
		"yyyy-MM-dd HH:mm:ss:SSS": "2026-01-02 15:04:05:067",
		"d.M.yy'T'H''":            "2.1.26T15'",
		"MMM":                     "",
		"hh a":                    "",
		"'open":                   "",
	} {
		got := ""
		if write, err := NewDateFormatter(pattern); err == nil {
			got = write(at)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", pattern, got, want)
		}
	}
}

// Each producer property is applied or reported as ignored.
func TestProducerOpts(t *testing.T) {
	o, _ := (&Client{
		LegacyProperties: []string{"acks=1", "linger.ms=7", "send.buffer.bytes=1", "sasl.mechanism=PLAIN"},
	}).Options()
	k, err := kgo.NewClient(o.ProducerOpts(100)...)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if acks, linger := k.OptValue(kgo.RequiredAcks), k.OptValue(kgo.ProducerLinger); acks != kgo.LeaderAck() ||
		linger != 7*time.Millisecond {
		t.Error(acks, linger)
	}
	var notes strings.Builder
	if err := o.Check(&notes); err != nil || notes.String() != "ignored properties: send.buffer.bytes\n" {
		t.Errorf("%v %q", err, &notes)
	}
	for _, wrong := range []string{
		"acks=2", "linger.ms=-1", "batch.size=x", "acks=1 enable.idempotence=true", "acks=0 transactional.id=t",
	} {
		o, _ := (&Client{LegacyProperties: strings.Fields(wrong)}).Options()
		if o.ProducerOpts(100); o.Check(&notes) == nil {
			t.Errorf("invalid properties %s were accepted", wrong)
		}
	}
}

// --bootstrap-server takes precedence over bootstrap.servers.
func TestBootstrapServersPrecedence(t *testing.T) {
	for flag, want := range map[string][]string{"": {"bootstrap.servers=a:1,b:2"}, "c:3": nil} {
		got, err := (&Client{
			Servers: flag, LegacyProperties: []string{"bootstrap.servers=a:1, b:2"},
		}).ConnectionSettings()
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("with %q: %q %v, want %q", flag, got, err, want)
		}
	}
}

func TestMalformedPropertyIsNotPrinted(t *testing.T) {
	_, err := ParsePairs("--command-property", []string{"ssl.key.password hunter2"})
	if err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got error %v, want an error without the password", err)
	}
}

func TestCommandConfigRejectsInlineStores(t *testing.T) {
	for _, name := range []string{"ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key"} {
		_, err := translateConnectionSettings(map[string]string{"security.protocol": "SSL", name: "text"})

		if want := name + " is not supported"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}
