package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fileForms are the ways in which ordinary programs save a text.
var fileForms = []struct {
	name  string
	save  func(string) string
	cause string // expected in the error; empty if the result must equal that of the clean file
}{
	{"byte order mark", func(s string) string { return "\ufeff" + s }, ""},
	{"CRLF", withCRLF, ""},
	{"blank lines", func(s string) string { return "\n" + s + "\n\n" }, ""},
	{"no final newline", func(s string) string { return strings.TrimSuffix(s, "\n") }, ""},
	{"PowerShell", func(s string) string { return toUTF16(withCRLF(s), unicode.LittleEndian, unicode.UseBOM) }, ""},
	{"UTF-16BE", func(s string) string { return toUTF16(s, unicode.BigEndian, unicode.UseBOM) }, ""},
	{
		"UTF-16 without a mark", func(s string) string { return toUTF16(s, unicode.LittleEndian, unicode.IgnoreBOM) },
		"UTF-16 without a byte order mark",
	},
	{"Windows-1252", func(s string) string { return strings.ReplaceAll(s, "ü", "\xfc") }, "invalid UTF-8"},
}

func withCRLF(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }

func toUTF16(s string, order unicode.Endianness, mark unicode.BOMPolicy) string {
	encoded, _ := unicode.UTF16(order, mark).NewEncoder().String(s) // The encoder replaces invalid input.
	return encoded
}

// fileUser gives the file at path to Troupe, and returns the result.
type fileUser func(t *testing.T, path string) (string, error)

// fileKind is a kind of input file.
type fileKind struct {
	name    string // also the file's name
	text    string
	use     fileUser
	want    string // part of the clean file's result
	errName string // the file's name in errors, if that is not its path
}

func TestInputFilesInOrdinaryForms(t *testing.T) {
	longtest.Require(t)
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	f := newFileFixture(t)

	for _, kind := range append(f.serverFiles(), f.clientFiles(t)...) {
		t.Run(kind.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), kind.name)
			use := func(text string) (string, error) { return kind.use(t, writeInput(t, path, text)) }

			clean, err := use(kind.text)
			if err != nil || !strings.Contains(clean, kind.want) {
				t.Fatalf("clean file: got %q and error %v, want %q", clean, err, kind.want)
			}

			name := cmp.Or(kind.errName, path)
			for _, form := range fileForms {
				saved := form.save(kind.text)
				got, err := use(saved)
				switch {
				case form.cause == "" || saved == kind.text:
					if got != clean || err != nil {
						t.Errorf("%s: got %q and error %v, want %q", form.name, got, err, clean)
					}
				case err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), form.cause):
					t.Errorf("%s: got %q and error %v, want an error with %s and %q", form.name, got, err, name, form.cause)
				}
			}
		})
	}
}

func writeInput(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const (
	filePassword = "grün"
	plainLogin   = "org.apache.kafka.common.security.plain.PlainLoginModule required "
)

// fileFixture contains the clean files of a broker with TLS and SASL.
type fileFixture struct {
	dir         string
	ca, keyPair string // PEM text
	settings    map[string]string
}

func newFileFixture(t *testing.T) *fileFixture {
	authority, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	chain, key, err := authority.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}

	ca, _ := authority.PEM()
	f := &fileFixture{dir: t.TempDir(), ca: string(ca), keyPair: string(chain) + string(key)}
	f.settings = map[string]string{
		"default.replication.factor": "1",
		"sasl.enabled.mechanisms":    "PLAIN,SCRAM-SHA-512",
		"ssl.keystore.location":      writeInput(t, filepath.Join(f.dir, "broker.pem"), f.keyPair),
		"ssl.truststore.location":    writeInput(t, filepath.Join(f.dir, "ca.pem"), f.ca),
		"sasl.plain.users.file":      writeInput(t, filepath.Join(f.dir, "users"), "admin:"+filePassword),
	}
	return f
}

// bootstrapFailure is a log destination that retains the failure to create the initial users.
type bootstrapFailure struct{ line atomic.Pointer[string] }

func (w *bootstrapFailure) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("failed to create initial users")) {
		w.line.Store(new(string(line)))
	}
	return len(line), nil
}

// start starts a broker with changed settings, and waits for its initial users.
func (f *fileFixture) start(t *testing.T, changes map[string]string) (*broker.Broker, error) {
	settings := maps.Clone(f.settings)
	maps.Copy(settings, changes)

	var failure bootstrapFailure
	b, err := broker.Start(t.Context(), broker.Config{
		NodeID: 1, DataDir: t.TempDir(), Settings: settings, Logger: slog.New(slog.NewTextHandler(&failure, nil)),
		Listeners: []broker.Listener{{Name: "SASL_SSL", Listen: "127.0.0.1:0"}},
		Control:   broker.Endpoint{Listen: "127.0.0.1:0"},
		Bulk:      broker.Endpoint{Listen: "127.0.0.1:0"},
		Internal:  &hooks.Options{Env: hooks.WithNetwork(hooks.InMemory(memory.New()), transport.NewNetwork(), 1)},
	})
	if err != nil {
		return nil, err
	}
	killOnCleanup(t, b)
	polltest.Receive(t, "the broker is ready", b.Ready())

	if settings["sasl.scram.bootstrap.users.file"] != "" {
		polltest.Until(t, "the initial users are created or rejected", func() bool {
			return hooks.Node(b).Image().HadUsers() || failure.line.Load() != nil
		})
	}
	if line := failure.line.Load(); line != nil {
		return nil, errors.New(*line)
	}
	return b, nil
}

// connection returns the flags of a client of b, without a password.
func (f *fileFixture) connection(b *broker.Broker) string {
	return " --timeout " + polltest.HangTimeout.String() + " --brokers " + b.Addresses().Kafka[0].Advertised +
		" -X sasl.mechanism=PLAIN -X sasl.username=admin -X ssl.ca.location=" + filepath.Join(f.dir, "ca.pem")
}

// command returns a fileUser that runs line, in which FILE stands for the path and DIR for its
// directory. The file is also the standard input.
func command(line string) fileUser {
	return func(t *testing.T, path string) (string, error) {
		in, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()

		c, out := rootCommand(), &strings.Builder{}
		c.SetIn(in)
		c.SetOut(out)
		c.SetErr(io.Discard)
		_, err = run(c, strings.Fields(strings.NewReplacer("FILE", path, "DIR", filepath.Dir(path)).Replace(line)))
		return out.String(), err
	}
}

// listTopics returns a fileUser that runs `topic list` with flags. It returns only the first
// column, because the usage columns change whenever the broker samples its logs.
func listTopics(flags string) fileUser {
	return func(t *testing.T, path string) (string, error) {
		table, err := command("topic list"+flags)(t, path)

		var names []string
		for row := range strings.Lines(table) {
			name, _, _ := strings.Cut(row, " ")
			names = append(names, name)
		}
		return strings.Join(names, " "), err
	}
}

func (f *fileFixture) serverFiles() []fileKind {
	// A login verifies the keys and the password that the broker has read from the setting's file.
	login := func(setting, mechanism string, changes map[string]string) fileUser {
		return func(t *testing.T, path string) (string, error) {
			settings := map[string]string{setting: path}
			maps.Copy(settings, changes)
			b, err := f.start(t, settings)
			if err != nil {
				return "", err
			}
			credentials := " -X sasl.password=" + filePassword + " -X sasl.mechanism=" + mechanism
			return listTopics(f.connection(b)+credentials)(t, path)
		}
	}

	const (
		check = "server --check-config --data.dir=DIR/data --listeners=PLAINTEXT://127.0.0.1:9092 "
		users = "admin:" + filePassword + "\nguest:secret\n"
	)
	return []fileKind{
		{name: "troupe.yaml", text: "broker.rack: zürich\nnode.id: 7\n", use: command(check + "--config FILE"), want: "zürich"},
		{
			name: "server.properties", text: "broker.rack=zürich\nnode.id=7\n", use: command(check + "--config FILE"),
			want: "zürich",
		},
		{name: "imported.properties", text: "broker.rack=zürich\n", use: command("config import FILE"), want: "zürich"},
		{name: "plain-users", text: users, use: login("sasl.plain.users.file", "PLAIN", nil)},
		{name: "bootstrap-users", text: users, use: login("sasl.scram.bootstrap.users.file", "SCRAM-SHA-512", nil)},
		{
			name: "server-jaas.conf", text: "KafkaServer {\n" + plainLogin + "\nuser_admin=\"" + filePassword + "\";\n};\n",
			use: login("sasl.jaas.file", "PLAIN",
				map[string]string{"sasl.plain.users.file": "", "sasl.enabled.mechanisms": "PLAIN"}),
		},
		{
			name: "jwks.json", text: `{"keys": [{"kid": "grün", "kty": "OKP", "crv": "Ed25519",` + "\n" +
				`"x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}` + "\n",
			use: func(t *testing.T, path string) (string, error) {
				_, err := f.start(t, map[string]string{
					"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": "file://" + path,
					"sasl.oauthbearer.expected.audience": "troupe", "sasl.oauthbearer.expected.issuer": "test",
				})
				return "", err
			},
		},
		{name: "keystore.pem", text: f.keyPair, use: login("ssl.keystore.location", "PLAIN", nil)},
		{name: "truststore.pem", text: f.ca, use: login("ssl.truststore.location", "PLAIN", nil)},
	}
}

func (f *fileFixture) clientFiles(t *testing.T) []fileKind {
	b, err := f.start(t, nil)
	if err != nil {
		t.Fatal(err)
	}
	anonymous := f.connection(b)
	admin := anonymous + " -X sasl.password=" + filePassword
	checkLine(t, "topic create orders notes -p 1"+admin, "")
	checkLine(t, "produce orders a b c"+admin, "")
	if output, code := runWithOutput(append(strings.Fields("produce notes"+admin), "\x0a\x02hi")...); code != 0 {
		t.Fatal(output)
	}

	withEnv := func(name, prefix string, use fileUser) fileUser {
		return func(t *testing.T, path string) (string, error) {
			t.Setenv(name, prefix+path)
			return use(t, path)
		}
	}
	// setPassword runs a command that gives a new user the password in the file, and logs in.
	users := 0
	setPassword := func(line func(user, dir string) string) fileUser {
		return func(t *testing.T, path string) (string, error) {
			users++
			user := fmt.Sprint("user", users)
			if _, err := command(line(user, filepath.Dir(path))+admin)(t, path); err != nil {
				return "", err
			}
			return listTopics(admin+" -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username="+user)(t, path)
		}
	}

	ca := filepath.Join(f.dir, "ca.pem")
	tls := "security.protocol=SASL_SSL \nsasl.mechanism=PLAIN \nssl.truststore.location=" + ca + " \n"
	credentials := plainLogin + `username="admin" password="` + filePassword + `";`
	client := writeInput(t, filepath.Join(f.dir, "tls.properties"), tls)
	script := " --bootstrap-server " + b.Addresses().Kafka[0].Advertised + " --command-config "
	loginFile := writeInput(t, filepath.Join(f.dir, "login.properties"), tls+"sasl.jaas.config="+credentials)
	const password, reset = filePassword + "\n", "group reset billing --dry-run --offsets FILE"

	return []fileKind{
		{name: "password", text: password, use: listTopics(" -X sasl.password.file=FILE" + anonymous)},
		{
			name: "new-password", text: password, errName: "standard input",
			use: setPassword(func(user, _ string) string { return "user create " + user }),
		},
		{
			name: "apply-password", text: password, errName: "passwordFile",
			use: setPassword(func(user, dir string) string {
				text := "users: [{name: " + user + ", passwordFile: apply-password}]"
				return "apply -f " + writeInput(t, filepath.Join(dir, "users.yaml"), text)
			}),
		},
		{
			name: "secrets.properties", text: "password=" + password,
			use: listTopics(" -X config.providers=file -X sasl.password=${file:FILE:password} -X " +
				"config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider" + anonymous),
		},
		{
			name: "profiles.yaml", text: "current: a\nprofiles: {a: {sasl.password: " + filePassword + "}}\n",
			use: withEnv("TROUPE_PROFILES", "", listTopics(anonymous)),
		},
		{name: "ca.pem", text: f.ca, use: listTopics(admin + " -X ssl.ca.location=FILE")},
		{name: "client.pem", text: f.keyPair, use: listTopics(" -X ssl.certificate.location=FILE" + admin)},
		{
			name: "client.properties", text: tls + "sasl.jaas.config=" + credentials + "\n",
			use: command("kafka-topics --list" + script + "FILE"), want: "orders",
		},
		{
			name: "client-jaas.conf", text: "KafkaClient {\n" + credentials + "\n};\n", want: "orders",
			use: withEnv("KAFKA_OPTS", "-Djava.security.auth.login.config=", command("kafka-topics --list"+script+client)),
		},
		{name: "offsets.csv", text: "topic, partition, offset\norders, 0, 2\n", use: command(reset + admin), want: "2"},
		{
			name: "offsets.json", text: `[{"topic": "orders", "partition": 0, "offset": 2}]` + "\n",
			use: command(reset + admin), want: "2",
		},
		{
			name: "group-offsets.csv", text: "group, topic, partition, offset\nbüro, orders, 0, 2\n", want: "2",
			use: command("kafka-consumer-groups --reset-offsets --group büro --dry-run --from-file FILE" + script + loginFile),
		},
		{
			name: "cluster.yaml", text: "quotas:\n- user: jürgen\n  limits: {producer_byte_rate: 1000}\n",
			use: command("apply --dry-run -f FILE" + admin), want: "jürgen",
		},
		{
			name: "quotas.json", text: `[{"entity": "user=jürgen", "quotas": ["producer_byte_rate=1000"]}]` + "\n",
			use: command("quota import FILE --dry-run" + admin), want: "jürgen",
		},
		{
			name: "request.json", text: `{"Components": [{"EntityType": "user", "Match": "jürgen"}]}` + "\n",
			use: command("broker request DescribeClientQuotas" + admin), errName: "the request",
		},
		{
			name: "note.proto", text: "syntax = \"proto3\";\n// grün\nmessage Note { string text = 1; }\n",
			use: command("consume notes --exit --proto FILE:Note" + admin), want: `"text"`,
		},
		{name: "order.avsc", text: "{\"type\": \"string\",\n\"doc\": \"grün\"}\n", use: registerSchema, want: "grün"},
	}
}

// registerSchema returns the schema that a registry receives, without surrounding white space.
func registerSchema(t *testing.T, path string) (string, error) {
	var received atomic.Pointer[string]
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Schema string }
		if json.NewDecoder(r.Body).Decode(&body) == nil {
			received.Store(&body.Schema)
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	defer registry.Close()

	_, err := command("registry schema create orders --schema FILE -X schema.registry.url="+registry.URL)(t, path)
	if schema := received.Load(); schema != nil {
		return strings.TrimSpace(*schema), nil
	}
	return "", err
}

func TestPropertiesFileWithOtherExtensionNamesCause(t *testing.T) {
	path := writeInput(t, filepath.Join(t.TempDir(), "kafka.conf"), "node.id=1\n")
	checkLine(t, "server --check-config --config "+path, "rename it to end in .properties")
}
