package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// shell runs registry commands in a directory with sample schemas and no profiles.
type shell struct {
	t   *testing.T
	url string
}

const (
	order  = `{"type":"record","name":"Order","fields":[{"name":"total","type":"long"}]}`
	order2 = `{"type":"record","name":"Order","fields":[{"name":"total","type":"long"},{"name":"of","type":"string","default":""}]}`
	money  = "syntax = \"proto3\";\nmessage Money { int64 cents = 1; }\n"
	bill   = "syntax = \"proto3\";\nimport \"money.proto\";\nmessage Bill { Money total = 1; }\n"
)

func newShell(t *testing.T, url string) shell {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("TROUPE_PROFILES", filepath.Join(dir, "profiles.yaml"))
	for name, text := range map[string]string{
		"order.avsc": order, "order2.avsc": order2, "money.proto": money, "bill.proto": bill, "empty.avsc": "\n",
		"order.txt": order,
		"refs.txt":  "\nmoney.proto\tmoney 1\n", "refs.yaml": "- {name: money.proto, subject: money, version: 1}",
		"short.txt": "money.proto money",
		"refs.json": `[{"name": "money.proto", "subject": "money", "version": 1}]`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return shell{t, url}
}

// newOrdersRegistry starts a fake registry in which the subject orders has two versions.
func newOrdersRegistry(t *testing.T, options ...srfake.Option) (shell, *srfake.Registry) {
	fake := srfake.New(options...)
	t.Cleanup(fake.Close)
	fake.SeedSchema("orders", 1, 1, sr.Schema{Schema: order})
	fake.SeedSchema("orders", 2, 2, sr.Schema{Schema: order2})
	return newShell(t, fake.URL()), fake
}

// run executes a command and returns its output and the exit code that the binary would use.
func (s shell) run(in string, args ...string) (out, errs string, code int) {
	var stdout, stderr strings.Builder
	c := Command(&cli.Tool{})
	c.SilenceErrors, c.SilenceUsage = true, true
	c.SetIn(strings.NewReader(in))
	c.SetOut(&stdout)
	c.SetErr(&stderr)
	if s.url != "" {
		args = append(args, "--registry="+s.url)
	}
	c.SetArgs(args)
	if err := c.ExecuteContext(s.t.Context()); err != nil {
		fmt.Fprintln(&stderr, err)
		if code = 2; errors.As(err, new(cli.Failure)) {
			code = 1
		}
	}
	return stdout.String(), stderr.String(), code
}

// expect is a test case: a command line, its input, its complete whitespace-normalized output, a
// substring of standard error and the exit code.
type expect struct {
	line, in, out, err string
	code               int
}

func (s shell) runAndCheck(all ...expect) {
	s.t.Helper()
	for _, e := range all {
		out, errs, code := s.run(e.in, strings.Fields(e.line)...)
		if e.err == "" && strings.Contains(e.line, "--dry-run") {
			errs = strings.TrimPrefix(errs, "cluster: "+s.url+"\n")
		}
		if out = strings.Join(strings.Fields(out), " "); out != e.out || code != e.code ||
			!strings.Contains(errs, e.err) || e.err == "" && errs != "" {
			s.t.Errorf("%s:\n got %d %.500q %.500q\nwant %d %q %q", e.line, code, out, errs, e.code, e.out, e.err)
		}
	}
}

// stubResponse returns a fixed response for requests whose method and URI start with request.
func stubResponse(fake *srfake.Registry, request string, status int, body string) {
	fake.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasPrefix(r.Method+" "+r.URL.RequestURI()+" ", request) {
			return false
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
		return true
	})
}

const schemaHeader = "SUBJECT VERSION ID TYPE "

func TestSchemasAreRegisteredAndFound(t *testing.T) {
	s, _ := newOrdersRegistry(t)
	s.runAndCheck(
		expect{line: "schema create orders --schema order.avsc", out: schemaHeader + "orders 1 1 AVRO"},
		expect{line: "schema create a/b -s - -t avro -o awk", in: order2, out: "a/b 1 2 AVRO"},
		expect{line: "schema create money -s money.proto -o awk", out: "money 1 3 PROTOBUF"},
		expect{line: "subject ls", out: "SUBJECT a/b money orders"},
		expect{
			line: "schema ls",
			out:  schemaHeader + "a/b 1 2 AVRO money 1 3 PROTOBUF orders 1 1 AVRO orders 2 2 AVRO",
		},
		expect{
			line: "schema list money nothing -o awk",
			out:  "money 1 3 PROTOBUF",
			err:  "nothing: the registry returned HTTP 404",
			code: 1,
		},
		expect{line: "schema list nothing -o json", out: "[]", err: "`troupe registry subject list`", code: 1},
		expect{
			line: "schema get money",
			out:  schemaHeader + `money 1 3 PROTOBUF syntax = "proto3"; message Money { int64 cents = 1; }`,
		},
		expect{line: "schema get orders -o awk", out: "orders 2 2 AVRO"},
		expect{line: "schema get orders --version 1 --print-schema", out: order},
		expect{line: "schema get orders -v 3", err: "`troupe registry schema list SUBJECT`", code: 1},
		expect{line: "schema get --id 2 -o awk", out: "a/b 1 2 AVRO orders 2 2 AVRO"},
		expect{line: "schema get orders --id 2 -o awk", out: "orders 2 2 AVRO"},
		expect{line: "schema get money --id 2", err: "schema 2 is not a version of money", code: 1},
		expect{line: "schema get --id 9", err: "the registry returned HTTP 404", code: 1},
		expect{line: "schema get orders --schema order.avsc -o awk", out: "orders 1 1 AVRO"},
		expect{line: "schema get a/b --schema order.avsc", err: "the registry returned HTTP 404", code: 1},
		expect{line: "schema create n -s - -t avro -o awk", in: `"long"`, out: "n 1 4 AVRO"},
		expect{
			line: "schema get n -o json",
			out:  `{ "id": 4, "type": "AVRO", "versions": [ { "subject": "n", "version": 1 } ], "schema": "\"long\"", "references": [] }`,
		},
	)
	if out, _, _ := s.run("", "schema", "get", "money", "--print-schema"); out != money {
		t.Errorf("got schema text %q, want %q", out, money)
	}
}

func TestUsageErrors(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	fake.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		t.Errorf("unexpected registry request: %s %s", r.Method, r.URL)
		return false
	})
	for line, want := range map[string]string{
		"schema create a":                             "--schema is required",
		"schema create a -s order.txt":                "--type avro",
		"schema create a -s nothing.avsc":             "--schema: open nothing.avsc",
		"schema create a -s empty.avsc":               "input is empty",
		"schema create a -s order.avsc -r a:b:latest": "neither NAME:SUBJECT:VERSION nor a valid reference file",
		"schema create a -s order.avsc -r short.txt":  "entry 1 must have",
		"schema create a -s order.avsc -p owner":      "neither name=value",
		"schema create a -s order.avsc --version 3":   "requires --id",
		"schema get":                                    "specify a SUBJECT",
		"schema get a --id 0":                           "must be positive",
		"schema get a --id 1 -v 1":                      "none of the others",
		"schema get a -v all":                           "version must be a positive number",
		"schema delete a --yes":                         "schema-version",
		"schema delete a -v latest --permanent --yes":   "requires a version number",
		"subject delete .. --yes":                       "invalid subject",
		"subject list -o yaml":                          "text, json or awk",
		"compatibility-level set FULL orders":           "--level must be one of",
		"compatibility-level set orders --level strict": "--level must be one of",
		"mode reset":                                    "specify a SUBJECT",
	} {
		s.runAndCheck(expect{line: line, err: want, code: 2})
	}
	s.runAndCheck(expect{
		line: "schema create a -s - -t json",
		in:   strings.Repeat("1", maxFileBytes+1),
		err:  "exceeds 2 MiB",
		code: 2,
	})
	if _, errs, code := s.run("", "mode", "set", "", "--mode", "READONLY"); code != 2 {
		t.Errorf("empty subject: got exit code %d, want 2: %s", code, errs)
	}
	for _, name := range []string{":.:", ":.", ":.staging:", ":.staging", ":.:..", ":.::.:", ":..:a", ":*:", ":*:a"} {
		for _, verb := range []string{"compat set --level NONE ", "mode reset ", "schema create -s order.avsc "} {
			s.runAndCheck(expect{line: verb + name, err: "invalid subject", code: 2})
		}
	}
	for _, name := range []string{"", "..", ":", ":.:"} {
		s.runAndCheck(expect{
			line: "subject delete orders --permanent --yes --context=" + name,
			err:  "invalid --context",
			code: 2,
		})
	}
	shell{t, ""}.runAndCheck(expect{
		line: "subject delete orders --yes --registry= -X schema.registry.url=" + s.url,
		err:  "--registry is empty",
		code: 2,
	})
	shell{t, ""}.runAndCheck(expect{line: "subject list -b 127.0.0.1:1", err: "--registry URL", code: 1})
}

func TestReferences(t *testing.T) {
	s, _ := newOrdersRegistry(t)
	s.runAndCheck(
		expect{line: "schema create money -s money.proto -o awk", out: "money 1 3 PROTOBUF"},
		expect{line: "schema references money -o json", out: "[]"},
	)
	for _, how := range []string{"money.proto:money:1", "refs.txt", "refs.yaml", "refs.json"} {
		s.runAndCheck(expect{
			line: "schema create bills -s bill.proto -o awk --references " + how,
			out:  "bills 1 4 PROTOBUF",
		})
	}
	s.runAndCheck(
		expect{line: "schema references money -v 1", out: schemaHeader + "bills 1 4 PROTOBUF"},
		expect{line: "schema references nothing", err: "404", code: 1},
		expect{line: "subject delete money --permanent --yes", err: "`troupe registry schema references`", code: 1},
	)
	got, err := parseReferences([]string{"https://a.example:8443/b.json:b:2", "c.proto::.staging:c:3"})
	if want := "[{https://a.example:8443/b.json b 2} {c.proto :.staging:c 3}]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v, want %s", got, err, want)
	}
}

func TestDeleteRequiresYes(t *testing.T) {
	s, _ := newOrdersRegistry(t)
	s.runAndCheck(
		expect{
			line: "subject delete orders -o awk",
			out:  "orders would be deleted, with 2 versions",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{
			line: "subject rm orders --permanent --dry-run -o awk",
			out:  "orders would be deleted permanently, with 2 versions",
		},
		expect{line: "subject rm nothing --dry-run", err: "nothing: the registry returned HTTP 404", code: 1},
		expect{
			line: "schema delete orders -v latest -o awk",
			out:  "orders version 2 (id 2) would be deleted",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{
			line: "schema rm orders -v 1 --permanent --yes --dry-run -o awk",
			out:  "orders version 1 (id 1) would be deleted permanently",
		},
		expect{line: "schema list -o awk", out: "orders 1 1 AVRO orders 2 2 AVRO"},

		expect{line: "schema delete orders -v latest --yes -o awk", out: "orders version 2 (id 2) deleted"},
		expect{line: "schema list -o awk", out: "orders 1 1 AVRO"},
		expect{line: "schema list --deleted -o awk", out: "orders 1 1 AVRO orders 2 2 AVRO"},
		expect{line: "schema get --id 2 -o awk", err: "no subject uses it"},
		expect{line: "schema get --id 2 --deleted -o awk", out: "orders 2 2 AVRO"},
		expect{
			line: "schema delete orders -v 2 --permanent --yes -o awk",
			out:  "orders version 2 (id 2) deleted permanently",
		},
		expect{line: "schema list --deleted -o awk", out: "orders 1 1 AVRO"},

		expect{
			line: "subject delete nothing orders --yes -o awk",
			out:  "nothing failed orders deleted, with 1 version",
			err:  "nothing: the registry returned HTTP 404",
			code: 1,
		},
		expect{line: "subject list -o json", out: "[]"},
		expect{line: "subject list --show-deleted -o awk", out: "orders"},
		expect{line: "schema create money -s money.proto -o awk", out: "money 1 3 PROTOBUF"},
		expect{
			line: "subject delete money orders --permanent --yes -o awk",
			out:  "money deleted permanently, with 1 version orders deleted permanently, with 1 version",
		},
		expect{line: "subject list --deleted -o json", out: "[]"},
	)
}

func TestPermanentDeleteReportsPartialFailure(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	stubResponse(fake, "DELETE /subjects/orders?permanent=true", http.StatusForbidden, "")
	s.runAndCheck(expect{
		line: "subject delete orders --permanent --yes",
		err:  "soft-deleted, but permanent deletion failed: the registry returned HTTP 403",
		code: 1,
	})
	stubResponse(fake, "DELETE /subjects/orders/versions/1 ", http.StatusNotFound, `{"error_code": 40406}`)
	stubResponse(fake, "DELETE /subjects/orders/versions/", http.StatusMethodNotAllowed, "")
	s.runAndCheck(
		expect{
			line: "schema delete orders -v 1 --permanent --yes",
			err:  "orders: soft-deleted, but permanent deletion failed",
			code: 1,
		},
		expect{
			line: "schema delete orders -v 2 --permanent --yes",
			err:  "orders: the registry returned HTTP 405",
			code: 1,
		},
	)
}

func TestCompatibility(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	const other = `"string"`
	s.runAndCheck(
		expect{
			line: "schema check-compatibility orders -s order2.avsc",
			out:  "SUBJECT VERSION COMPATIBLE orders latest yes",
		},
		expect{
			line: "schema create orders -s order.avsc --dry-run -o awk",
			out:  "orders schema already registered as version 1",
		},
		expect{
			line: "schema create new -s order.avsc --dry-run -o awk",
			out:  "new would be created with this schema as its first version",
		},
		expect{
			line: "schema create orders -s - -t avro --dry-run -o awk",
			in:   other,
			out:  "orders schema would be registered as a new version",
		},
		expect{line: "schema list -o awk", out: "orders 1 1 AVRO orders 2 2 AVRO"},
	)
	const at = "POST /compatibility/subjects/orders/versions"
	stubResponse(fake, at+"/1?normalize=true&verbose=true", http.StatusOK,
		`{"is_compatible": false, "messages": ["total is gone"]}`)
	stubResponse(fake, at+"/latest?verbose=true", http.StatusOK,
		`{"is_compatible": false, "messages": ["it is no record"]}`)
	stubResponse(fake, at+"?", http.StatusNotFound, "")
	s.runAndCheck(
		expect{line: "schema check orders -s order.avsc -v 1 --normalize -o json", err: "\n  total is gone", code: 1,
			out: `[ { "subject": "orders", "version": "1", "compatible": false, "reasons": [ "total is gone" ] } ]`},
		expect{line: "schema check orders -s order.avsc -v all", err: "does not support this operation", code: 1},
		expect{line: "schema create orders -s - -t avro --dry-run", in: other, err: "it is no record", code: 1},
	)
}

func TestLevelsAndModes(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	s.runAndCheck(
		expect{line: "compatibility-level get", out: "SUBJECT VALUE (global) BACKWARD"},
		expect{line: "compat get orders -o awk", out: "orders BACKWARD", err: "orders has no level override"},
		expect{
			line: "compat get nothing --global -o awk",
			out:  "(global) BACKWARD",
			err:  "nothing: the registry returned HTTP 404",
			code: 1,
		},
		expect{line: "compat set orders --level full --dry-run -o awk", out: "orders is BACKWARD, would be FULL"},
		expect{line: "compat reset orders -o awk", out: "orders has no override"},
		expect{line: "compat set orders later --level full -o awk", out: "later is FULL orders is FULL"},
		expect{line: "compat set --level NONE -o awk", out: "(global) is NONE"},
		expect{line: "compat reset orders --dry-run -o awk", out: "orders is FULL, would be reset"},
		expect{line: "compat get orders later --global -o awk", out: "(global) NONE orders FULL later FULL"},
		expect{
			line: "compat reset orders nothing -o awk",
			out:  "nothing failed orders reset, was FULL",
			err:  "nothing: the registry returned HTTP 404",
			code: 1,
		},
		expect{line: "compat get orders -o awk", out: "orders NONE", err: "no level override"},

		expect{line: "mode set orders --mode readonly -o awk", out: "orders is READONLY"},
		expect{line: "mode get orders --global -o awk", out: "(global) READWRITE orders READONLY"},
		expect{line: "subject delete orders --yes", err: "`troupe registry mode get`", code: 1},
		expect{line: "mode reset orders -o awk", out: "orders reset, was READONLY"},
		expect{line: "mode set --mode import --dry-run", err: "IMPORT requires --force", code: 1},
		expect{line: "mode set --mode import --force -o awk", err: "rerun with --yes", code: 1,
			out: "(global) is READWRITE, would be IMPORT, and the registry may permanently purge its soft-deleted schemas"},
		expect{line: "mode get -o awk", out: "(global) READWRITE"},
		expect{line: "mode set --mode IMPORT --yes -o awk", out: "(global) is IMPORT"},
		expect{line: "mode reset --global -o awk", out: "(global) reset, was IMPORT"},
		expect{line: "mode get -o awk", out: "(global) READWRITE"},
	)
	stubResponse(fake, "PUT /mode ",
		http.StatusUnprocessableEntity, `{"error_code": 42205, "message": "there are subjects"}`)
	stubResponse(fake, "GET /mode?", http.StatusOK, `{"mode": "FORWARD"}`)
	s.runAndCheck(
		expect{
			line: "mode set --mode IMPORT --yes",
			err:  "(global): the registry returned HTTP 422: there are subjects",
			code: 1,
		},
		expect{line: "mode set --mode IMPORT --force --yes -o awk", out: "(global) is IMPORT"},
		expect{line: "mode get -o awk", out: "(global) FORWARD"},
	)
}

func TestResetWithRelatedConfigRequiresYes(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	s.runAndCheck(expect{line: "compat set a b orders --level FULL -o awk", out: "a is FULL b is FULL orders is FULL"})
	stubResponse(fake, "GET /config/orders ",
		http.StatusOK, `{"compatibilityLevel": "FULL", "normalize": true, "defaultRuleSet": {}}`)
	stubResponse(fake, "GET /config/b ", http.StatusOK, `{"compatibilityLevel": "FULL", "alias": null}`)
	stubResponse(fake, "GET /config/c ", http.StatusOK, `{"alias": "orders"}`)
	s.runAndCheck(
		expect{line: "compat reset a orders -o awk", err: "rerun with --yes", code: 1,
			out: "a is FULL, would be reset orders is FULL, would be reset, and lose defaultRuleSet, normalize"},
		expect{line: "compat reset c --dry-run -o awk", out: "c is not set, would be reset, and lose alias"},
		expect{line: "compat reset a b -o awk", out: "a reset, was FULL b reset, was FULL"},
		expect{
			line: "compat reset orders --yes -o awk",
			out:  "orders reset, was FULL, also removed defaultRuleSet, normalize",
		},
	)
}

func TestCreateWithExplicitID(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	// The fake registry does not implement imports.
	fake.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		var sent sr.SubjectSchema
		if r.URL.Path != "/subjects/money/versions" || json.NewDecoder(r.Body).Decode(&sent) != nil {
			return false
		}
		fake.SeedSchema("money", sent.Version, sent.ID, sent.Schema)
		return json.NewEncoder(w).Encode(sent) == nil
	})
	s.runAndCheck(expect{
		line: "schema create money -s money.proto --id 42 --schema-version 3 -o awk",
		out:  "money 3 42 PROTOBUF",
	})
}

// Registries may report success while ignoring unsupported options.
func TestIgnoredOptionsAreReported(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	s.runAndCheck(
		expect{
			line: `schema create money -s money.proto -p owner=a=b -p {"team":"shop"} -o awk`,
			out:  "money 1 3 PROTOBUF",
		},
		expect{line: "schema get money --print-metadata", out: "NAME VALUE owner a=b team shop"},
	)
	stubResponse(fake, "POST /subjects/orders", http.StatusOK, `{"id": 2, "version": 2}`)
	stubResponse(fake, "PUT /config", http.StatusOK, `{"compatibility": "NONE"}`)
	stubResponse(fake, "GET /subjects/orders/versions/1", http.StatusOK, `{"id": 2, "version": 2}`)
	s.runAndCheck(
		expect{
			line: "schema create orders -s order2.avsc -p owner=a -o awk",
			out:  "orders 2 2 AVRO",
			err:  "without its properties",
			code: 1,
		},
		expect{
			line: "schema create orders -s order2.avsc --id 7 -o awk",
			out:  "orders 2 2 AVRO",
			err:  "the registry ignored the requested ID",
			code: 1,
		},
		expect{line: "compat set --level FULL", err: "the registry set it to NONE", code: 1},
		expect{line: "schema delete orders -v 1 --yes", err: "invalid schema registry response", code: 1},
	)
}

func TestContexts(t *testing.T) {
	s, _ := newOrdersRegistry(t)
	s.runAndCheck(
		expect{line: "schema create orders -s money.proto --context .staging -o awk", out: "orders 1 1 PROTOBUF"},
		expect{line: "schema list --schema-context .staging -o awk", out: ":.staging:orders 1 1 PROTOBUF"},
		expect{line: "schema get :.staging:orders --id 1 -o awk", out: ":.staging:orders 1 1 PROTOBUF"},
		expect{line: "schema get orders --id 1 --context .staging -o awk", out: ":.staging:orders 1 1 PROTOBUF"},
		expect{line: "compat set --level FULL --context .staging -o awk", out: "(global) is FULL"},
		expect{line: "context list", out: "CONTEXT LEVEL MODE . BACKWARD READWRITE .staging FULL READWRITE"},
		expect{line: "context delete .staging --yes", err: "delete its subjects first", code: 1},
		expect{
			line: "subject delete orders --context .staging --permanent --yes -o awk",
			out:  "orders deleted permanently, with 1 version",
		},
		expect{
			line: "context delete staging -o awk",
			out:  ".staging would be deleted",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{
			line: "context rm . .staging .other --yes -o awk",
			out:  ". failed .other failed .staging deleted",
			err:  "context not found",
			code: 1,
		},
		expect{line: "context ls -o awk", out: ". BACKWARD READWRITE"},
		expect{line: "schema list -o awk", out: "orders 1 1 AVRO orders 2 2 AVRO"},
	)
}

// Registries search other contexts after a miss in the default context.
func TestLookupIgnoresOtherContexts(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	s.runAndCheck(
		expect{line: "schema create :.staging:money -s money.proto -o awk", out: ":.staging:money 1 1 PROTOBUF"},
		expect{
			line: "schema create money -s money.proto --dry-run -o awk",
			out:  "money would be created with this schema as its first version",
		},
		expect{line: "schema delete money -v 1 --dry-run", err: "`troupe registry subject list`", code: 1},
		expect{line: "schema references money", err: "404", code: 1},
		expect{line: "schema get money", err: "404", code: 1},
		expect{line: "schema get money --context staging -o awk", out: ":.staging:money 1 1 PROTOBUF"},

		expect{
			line: "schema create :.staging:orders -s - -t avro -o awk",
			in:   `"long"`,
			out:  ":.staging:orders 1 2 AVRO",
		},
		expect{
			line: "schema create orders -s - -t avro --dry-run -o awk",
			in:   `"long"`,
			out:  "orders schema would be registered as a new version",
		},
	)
	stubResponse(fake, "GET /schemas/ids/1/versions", http.StatusOK, `[{"subject": ":.staging:money", "version": 1}]`)
	s.runAndCheck(expect{line: "schema get money --id 1", err: "not a version of money", code: 1})
}
