package registry

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"unicode"

	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// allCommands covers every kind of registry request.
var allCommands = []string{
	"subject list", "subject delete a --permanent --yes",
	"schema list", "schema list a", "schema get a", "schema get --id 1", "schema get a -s order.avsc",
	"schema references a", "schema delete a -v 1 --yes",
	"schema create a -s order.avsc", "schema create a -s order.avsc --dry-run", "schema check a -s order.avsc",
	"compat get a", "compat set --level FULL", "compat reset a", "mode get", "mode set a --mode READONLY",
	"mode reset --global",
	"context list", "context delete .a --yes",
}

func shellWithHandler(t *testing.T, h http.HandlerFunc) shell {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return newShell(t, server.URL)
}

func fixedResponse(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func hasControlChars(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) })
}

// With a broken registry, every command exits with code 1 and a short, sanitized message that
// contains no credentials.
func TestCommandsFailSafelyOnBrokenRegistry(t *testing.T) {
	longtest.Require(t)
	const secret = "hunter2"
	for name, c := range map[string]struct {
		handler     http.HandlerFunc
		flags, want string
	}{
		"silent": {func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}, "--timeout 20ms", "timed out waiting"},
		"stops halfway": {func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, "[")
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}, "--timeout 20ms", "timed out waiting"},
		"endless body": {func(w http.ResponseWriter, _ *http.Request) {
			for chunk, err := make([]byte, 1<<16), error(nil); err == nil; {
				_, err = w.Write(chunk)
			}
		}, "", "exceeds 4 MiB"},
		"hangs up": {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "",
			"no response from the registry"},
		"redirect": {func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		}, "", "a redirect"},
		"HTML page": {fixedResponse(http.StatusOK, "<html>"), "", "invalid schema registry response"},
		"proxy echoes credentials": {fixedResponse(http.StatusBadGateway, "you said "+secret), "",
			"502: Bad Gateway"},
		"unauthorized": {fixedResponse(http.StatusUnauthorized, ""), "", "authenticate with"},
		"registry echoes credentials": {fixedResponse(http.StatusUnauthorized,
			`{"error_code": 401, "message": "who is `+secret+`?"}`), "", "401: who is ***?"},
		"many rules": {fixedResponse(http.StatusOK,
			`{"ruleSet": {"domainRules": [`+strings.Repeat("{},", 300_000)+`{}]}}`), "", "more than 262144 values"},
		"oversized message": {fixedResponse(http.StatusInternalServerError,
			`{"error_code": 50001, "message": "\u001b[2J`+strings.Repeat("a", 1<<16)+`"}`), "", `500: \x1b[2Jaaa`},
	} {
		t.Run(name, func(t *testing.T) {
			s := shellWithHandler(t, c.handler)
			s.url = strings.Replace(s.url, "//", "//"+secret+":"+secret+"@", 1)
			for _, line := range allCommands {
				out, errs, code := s.run("", strings.Fields(line+" "+c.flags)...)
				if all := out + errs; code != 1 || !strings.Contains(errs, c.want) || strings.Contains(all, secret) ||
					hasControlChars(all) || len(all) > 2000 {
					t.Errorf("%s: %d %.300q %.300q, want 1 and %q", line, code, out, errs, c.want)
				}
			}
		})
	}
}

// A 200 response without the expected content is not treated as success.
func TestEmptyResponseIsFailure(t *testing.T) {
	s := shellWithHandler(t, fixedResponse(http.StatusOK, "{}"))
	for _, line := range allCommands {
		if out, errs, code := s.run("", strings.Fields(line)...); code != 1 {
			t.Errorf("%s: %d %q %q", line, code, out, errs)
		}
	}
}

// The total result is bounded even if each response is within its limit and triggers many more
// requests.
func TestListingSizeLimit(t *testing.T) {
	numbers := "[" + strings.Repeat("1,", 200_000) + "1]"
	name := `"` + strings.Repeat("a", 1<<20) + `"`
	s := shellWithHandler(t, func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/subjects":
			io.WriteString(w, `["a", "b", "c"]`)
		case strings.HasPrefix(path, "/schemas/ids"):
			io.WriteString(w, `[{"version": 1, "subject": `+name+`}]`)
		case strings.HasSuffix(path, "/latest"):
			io.WriteString(w, `{"version": 1}`)
		default:
			io.WriteString(w, numbers)
		}
	})
	s.runAndCheck(
		expect{line: "schema list", err: "exceeds the size limit", code: 1},
		expect{line: "schema references a", err: "exceeds the size limit", code: 1},
	)
}

func TestUntrustedNamesAreEscaped(t *testing.T) {
	s, fake := newOrdersRegistry(t)
	const malicious = `\u001b]0;x\u0007\u009b2J\nb`
	stubResponse(fake, "GET /subjects ", http.StatusOK, `["a`+malicious+`", "orders"]`)
	stubResponse(fake, "GET /subjects/a/", http.StatusOK,
		`{"subject": "`+malicious+`", "version": 1, "schema": "1", "metadata": {"properties": {"`+malicious+`": "`+malicious+`"}}}`)
	stubResponse(fake, "POST /compatibility",
		http.StatusOK, `{"messages": [`+strings.Repeat(`"`+malicious+`",`, 1000)+`""]}`)
	stubResponse(fake, "GET /config", http.StatusOK, `{"compatibilityLevel": "`+malicious+`"}`)
	for _, line := range []string{
		"subject list", "schema get a", "schema get a --print-metadata", "schema check a -s order.avsc", "compat get",
		"compat reset a --dry-run", "context list",
	} {
		out, errs, _ := s.run("", strings.Fields(line)...)
		if all := out + errs; hasControlChars(all) || !strings.Contains(all, `\x1b]0;x`) || len(all) > 2000 {
			t.Errorf("%s: %.500q", line, all)
		}
	}
	if out, _, _ := (shell{t, ""}).run("", "__complete", "schema", "get", "-R", s.url, ""); hasControlChars(out) ||
		!strings.HasPrefix(out, "orders\n") {
		t.Errorf("got completions %q, want only the safe name", out)
	}
}

func TestFormatForTerminal(t *testing.T) {
	deep := strings.Repeat(`["]",`, 1000) + "1" + strings.Repeat("]", 1000)
	long, _ := json.Marshal(make([]int, maxIndentBytes))
	for text, want := range map[string]string{
		`{"a":["` + "\u009b" + `"]}`: "{\n  \"a\": [\n    \"\\xc2\\x9b\"\n  ]\n}",
		"// \x1b[2J\r\n\tmessage\r":  "// \\x1b[2J\n\tmessage\\x0d",
		deep:                         deep,
		string(long):                 string(long),
	} {
		if got := string(formatForTerminal([]byte(text))); got != want {
			t.Errorf("%.50q is shown as %.100q", text, got)
		}
	}
}

func TestLoginsAndTLS(t *testing.T) {
	for setting, header := range map[string]string{
		"schema.registry.basic.auth.user.info=alice:secret": "Basic YWxpY2U6c2VjcmV0",
		"schema.registry.bearer.auth.token=secret":          "Bearer secret",
	} {
		server := httptest.NewTLSServer(srfake.NewRegistry(srfake.WithAuth(header)).Handler())
		t.Cleanup(server.Close)
		s := newShell(t, server.URL)
		if err := os.WriteFile("ca.pem",
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		s.runAndCheck(
			expect{line: "mode get -X " + setting, err: "certificate", code: 1},
			expect{line: "mode get -X ssl.ca.location=ca.pem", err: "authenticate with", code: 1},
			expect{line: "mode get -o awk -X ssl.ca.location=ca.pem -X " + setting, out: "(global) READWRITE"},
		)
	}
}
