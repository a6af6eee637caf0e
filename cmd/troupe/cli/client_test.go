package cli

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Untrusted text cannot inject terminal control sequences.
func TestSanitizeEscapesAndTruncates(t *testing.T) {
	hostile := "\x1b]0;owned\x07\r\x00\u009b2J\u202e\xff"
	for name, shown := range map[string]string{
		"cell": Sanitize(hostile), "record": string(SanitizeForTerminal([]byte(hostile))),
	} {
		if strings.ContainsAny(shown, "\x1b\x07\r\x00\u009b\u202e") || !strings.Contains(shown, "owned") {
			t.Errorf("%s was not escaped correctly: %q", name, shown)
		}
	}
	if got := string(SanitizeForTerminal([]byte("grüße\t世界\n"))); got != "grüße\t世界\n" {
		t.Errorf("printable text was changed to %q", got)
	}
	long := strings.Repeat("ä", 10<<20)
	if got := Sanitize(long); len(got) > 2*maxCellBytes || !strings.Contains(got, "20971520 bytes") {
		t.Errorf("long name not truncated correctly: got %d bytes", len(got))
	}
	if got := string(SanitizeForTerminal([]byte(long))); len(got) > 2*maxTerminalRecordBytes ||
		!strings.HasSuffix(got, "(20971520 bytes; --raw shows all)\n") {
		t.Errorf("long record not truncated correctly: got %d bytes", len(got))
	}
}

func TestProfileListMarksProfileInEffect(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	run := func(args ...string) string {
		var out strings.Builder
		c := (&Tool{}).ProfileCommand()
		c.SetArgs(args)
		c.SetOut(&out)
		if err := c.Execute(); err != nil {
			t.Fatal(args, err)
		}
		return strings.Join(strings.Fields(out.String()), " ")
	}
	run("set", "prod", "brokers=a:1")
	run("set", "staging", "brokers=b:1")
	run("use", "staging")

	for variable, want := range map[string]string{
		"":     "prod no .* staging yes",
		"prod": "prod yes .* staging no",
	} {
		t.Setenv("TROUPE_PROFILE", variable)
		if got := run("list"); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("TROUPE_PROFILE=%s: got %q, want %q", variable, got, want)
		}
	}
}

// Flags override variables, which override the profile. Both librdkafka and rpk names are accepted.
func TestSettings(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "p", "profiles.yaml"))
	set := func(args ...string) error {
		c := (&Tool{}).ProfileCommand()
		c.SetArgs(args)
		c.SilenceUsage, c.SilenceErrors = true, true
		return c.Execute()
	}
	for _, args := range [][]string{
		{"set", "prod", "brokers=a:1", "user=alice", "pass=x=y", "tls.ca=/ca"}, {"set", "prod", "tls.ca="},
		{"use", "prod"},
	} {
		if err := set(args...); err != nil {
			t.Fatal(args, err)
		}
	}
	if err := set("use", "nowhere"); err == nil || !strings.Contains(err.Error(), "profile list") {
		t.Error(err)
	}
	if err := set("set", "prod", "sasl.usrname=bob"); err == nil || !strings.Contains(err.Error(), "sasl.username") {
		t.Error(err)
	}
	t.Setenv("TROUPE_BROKERS", "b:2")
	t.Setenv("TROUPE_X_SASL_USERNAME", "bob")
	got, err := (&Tool{set: []string{"sasl.mechanism=PLAIN"}}).resolveSettings()
	want := settings{
		"bootstrap.servers": "b:2",
		"sasl.username":     "bob",
		"sasl.password":     "x=y",
		"sasl.mechanism":    "PLAIN",
	}
	if err != nil || len(got) != len(want) {
		t.Fatalf("%v, %v", got, err)
	}
	for name, value := range want {
		if got[name] != value {
			t.Errorf("%s is %q, want %q", name, got[name], value)
		}
	}
	if got, err := (&Tool{brokers: "c:3"}).resolveSettings(); err != nil || got["bootstrap.servers"] != "c:3" {
		t.Errorf("%v, %v", got, err)
	}
	for invalid, wantErr := range map[string]string{
		"security.protocol=TLS": "SASL_SSL",
		"ssl.ca.location=/none": "/none",
		"sasl.mechanism=GSSAPI": "SCRAM",
	} {
		s, err := (&Tool{set: []string{invalid}}).resolveSettings()
		if err == nil {
			_, err = s.clientOptions("test")
		}
		if err == nil || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%s: %v", invalid, err)
		}
	}
}

// A renamed profile retains its settings and remains the current profile.
func TestProfileRename(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	for _, step := range []struct{ line, wantErr string }{
		{"set old brokers=a:1", ""}, {"set other brokers=b:2", ""}, {"use old", ""},
		{"rename old other", "already in use"}, {"rename nobody new", "not found"},
		{"rename old new", ""}, {"use old", "not found"}, {"rename other third", ""},
	} {
		c := (&Tool{}).ProfileCommand()
		c.SetArgs(strings.Fields(step.line))
		c.SilenceUsage, c.SilenceErrors = true, true
		if err := c.Execute(); (err == nil) != (step.wantErr == "") ||
			err != nil && !strings.Contains(err.Error(), step.wantErr) {
			t.Fatalf("%s: %v", step.line, err)
		}
	}
	for name, want := range map[string]string{"": "a:1", "new": "a:1", "third": "b:2"} {
		if s := (settings{}); s.applyProfile(name) != nil || s["bootstrap.servers"] != want {
			t.Errorf("profile %q has %v, want %s", name, s, want)
		}
	}
}

// A topic is pending while it is unknown or has a leaderless partition.
func TestHasPendingTopics(t *testing.T) {
	for _, c := range []struct {
		topic, partition error
		want             bool
	}{
		{nil, nil, false}, {kerr.UnknownTopicOrPartition, nil, true}, {nil, kerr.LeaderNotAvailable, true},
		{kerr.TopicAuthorizationFailed, nil, false},
	} {
		d := kadm.TopicDetail{Topic: "t", Err: c.topic, Partitions: kadm.PartitionDetails{0: {Err: c.partition}}}
		if got := hasPendingTopics(kadm.TopicDetails{"t": d}); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

func TestRedactValue(t *testing.T) {
	for setting, want := range map[string]string{
		"schema.registry.url=alice:hunter2@reg:8081":  "(secret)@reg:8081",
		"schema.registry.url=http://alice:pa#s@s@reg": "http://(secret)@reg",
		"schema.registry.url=alice:a://b@reg":         "(secret)@reg",
		"registry.hosts=HTTPS://key@reg":              "HTTPS://(secret)@reg",
		"schema.registry.url=http://reg:8081":         "http://reg:8081",
		"sasl.username=alice@example.org":             "alice@example.org",
		"pass=hunter2":                                "(secret)",
	} {
		name, value, _ := strings.Cut(setting, "=")
		if got := redactValue(name, value); got != want {
			t.Errorf("%s: got %s, want %s", setting, got, want)
		}
	}
}
