package main

import (
	"cmp"
	"crypto/tls"
	"encoding"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

const openAPIPath = "../../docs/reference/openapi.yaml"

// bodyTypes lists the JSON request and response bodies of the admin API.
var bodyTypes = []any{
	adminapi.BackupEvent{}, adminapi.BackupList{}, adminapi.ClusterStatus{}, adminapi.Connection{},
	adminapi.ConnectionList{},
	adminapi.DecommissionPlan{}, adminapi.MirrorAttachment{}, adminapi.MirrorDefinition{}, adminapi.MirrorPromotion{},
	adminapi.MirrorCreation{}, adminapi.MirrorRecopy{}, adminapi.MirrorAttachments{},
	adminapi.MirrorStatus{}, adminapi.MirrorSummary{}, adminapi.Moves{}, adminapi.NodeStatus{},
	adminapi.PinnedPartition{}, adminapi.RecoveryPlan{}, adminapi.ReplacementPlan{}, adminapi.Replica{},
	adminapi.RestartCheck{}, adminapi.Versions{},
	adminapi.Progress{}, // Its /debug route is documented in telemetry.md.
}

type apiOperation struct {
	Security   *[]any // nil if the document's default applies
	Parameters []struct {
		Name, Example string
		Required      bool
	}
	Responses map[string]struct {
		Content map[string]struct{ Schema apiSchema }
	}
}

type apiSchema struct {
	Ref   string `yaml:"$ref"`
	Items *apiSchema
}

func (s apiSchema) goType(t *testing.T) reflect.Type {
	if s.Items != nil {
		return reflect.SliceOf(s.Items.goType(t))
	}
	for _, v := range bodyTypes {
		if typ := reflect.TypeOf(v); typ.Name() == path.Base(s.Ref) {
			return typ
		}
	}
	if s.Ref != "" {
		t.Errorf("%s is not in bodyTypes", s.Ref)
	}
	return reflect.TypeFor[struct{}]()
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// documentedOperations returns the operations by ServeMux pattern.
func documentedOperations(t *testing.T) map[string]apiOperation {
	var doc struct {
		Paths map[string]map[string]apiOperation
	}
	if err := yaml.Unmarshal([]byte(readText(t, openAPIPath)), &doc); err != nil {
		t.Fatal(err)
	}
	all := map[string]apiOperation{}
	for route, methods := range doc.Paths {
		for method, op := range methods {
			all[strings.ToUpper(method)+" "+route] = op
		}
	}
	return all
}

// A ServeMux cannot list its patterns, so this test finds routes and parameters in the source.
func TestOpenAPICoversRoutesAndParameters(t *testing.T) {
	documented, implemented := map[string]bool{}, map[string]bool{}
	for route, op := range documentedOperations(t) {
		documented[route] = true
		for _, p := range op.Parameters {
			documented[p.Name] = true
		}
	}
	routeOrParameter := regexp.MustCompile(`"([A-Z]+ /\w[^" ]*)"|(?:FormValue|\.flag|\.values)\("([^"]+)"\)`)
	excluded := regexp.MustCompile(` /(console|debug|dev)(/|$)`)
	files, _ := filepath.Glob("../../actors/web/httpapi/*.go") // The pattern is valid.
	for _, file := range files {
		if filepath.Base(file) == "profiles.go" { // Its parameters belong to /debug.
			continue
		}
		for _, m := range routeOrParameter.FindAllStringSubmatch(readText(t, file), -1) {
			if !strings.HasSuffix(file, "_test.go") && !excluded.MatchString(m[1]) {
				implemented[m[1]+m[2]] = true
			}
		}
	}
	for name := range implemented {
		if !documented[name] {
			t.Errorf("%q is missing from openapi.yaml", name)
		}
	}
	for name := range documented {
		if !implemented[name] {
			t.Errorf("%q is documented but not implemented", name)
		}
	}
}

// Each operation is called with its example parameters. Node parameters of reads refer to the only node.
func TestOpenAPIMatchesBroker(t *testing.T) {
	b, _ := startSecureBroker(t, "")
	checkLine(t, "topic create orders -X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X user=root "+
		"-X pass=secret -X enable.ssl.certificate.verification=false -b "+b.Addresses().Kafka[1].Advertised, "")
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	// A single healthy node rejects these requests.
	rejected := regexp.MustCompile(`/decommission|/replace|/mirror\b|POST /admin/(maintenance|promote|recover)`)
	for route, op := range documentedOperations(t) {
		method, target, _ := strings.Cut(route, " ")
		send := func(login, omit string) (status int, mediaType, body string) {
			q := url.Values{}
			for _, p := range op.Parameters {
				q.Set(p.Name, ifElse(p.Name == "node" && method == http.MethodGet, "1", p.Example))
			}
			q.Del(omit)
			r, err := http.NewRequestWithContext(t.Context(), method,
				"https://"+login+b.Addresses().HTTP+target+"?"+q.Encode(),
				strings.NewReader(ifElse(method == http.MethodPut, "info", "")))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body) // A truncated body fails to decode.
			mediaType, _, _ = strings.Cut(resp.Header.Get("Content-Type"), ";")
			return resp.StatusCode, mediaType, string(text)
		}
		if status, _, _ := send("", ""); (status == http.StatusUnauthorized) != (op.Security == nil) {
			t.Errorf("%s: status %d without credentials contradicts the documented security", route, status)
		}
		const login = "root:secret@"
		for _, p := range op.Parameters {
			if !p.Required {
				continue // Additional requests would exceed the rate limit for changes.
			}
			if status, _, _ := send(login, p.Name); status == http.StatusOK {
				t.Errorf("%s: succeeded without the required parameter %s", route, p.Name)
			}
		}
		content := op.Responses["200"].Content
		result := reflect.New(content["application/json"].Schema.goType(t)).Interface()
		status, mediaType, body := send(login, "")
		if mediaType == "text/plain" && (status == http.StatusServiceUnavailable ||
			status == http.StatusBadRequest && rejected.MatchString(route)) {
			t.Logf("%s: status %d: %s", route, status, body)
			continue
		}
		if _, ok := content[mediaType]; !ok || status != http.StatusOK {
			t.Errorf("%s: undocumented %s response with status %d: %s", route, mediaType, status, body)
		}
		decoder := json.NewDecoder(strings.NewReader(body))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(result); err != nil && mediaType == "application/json" {
			t.Errorf("%s: response does not match %T: %v", route, result, err)
		}
	}
}

// Every type in a body belongs to adminapi, and every field has a snake_case name that openapi.yaml
// documents. Every adminapi type must be part of a body, so a new one cannot bypass these checks.
func TestAdminAPITypesArePublic(t *testing.T) {
	var doc struct {
		Components struct {
			Schemas map[string]struct{ Properties map[string]any }
		}
	}
	if err := yaml.Unmarshal([]byte(readText(t, openAPIPath)), &doc); err != nil {
		t.Fatal(err)
	}
	public := reflect.TypeFor[adminapi.Moves]().PkgPath()
	snakeCase := regexp.MustCompile(`^[a-z][a-z0-9]*(_[a-z0-9]+)*$`)
	var check func(typ reflect.Type, user string)
	check = func(typ reflect.Type, user string) {
		switch kind := typ.Kind(); {
		case typ == reflect.TypeFor[time.Time](), typ == reflect.TypeFor[uuid.UUID]():
		case kind == reflect.Interface, typ.PkgPath() != "" && typ.PkgPath() != public:
			t.Errorf("%s exposes %s, which is not an adminapi type", user, typ)
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			check(typ.Elem(), user)
		case kind == reflect.Struct:
			for _, f := range reflect.VisibleFields(typ) {
				field := typ.Name() + "." + f.Name
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				documented := doc.Components.Schemas[typ.Name()].Properties[name] != nil
				if !f.Anonymous && (!snakeCase.MatchString(name) || !documented) {
					t.Errorf("%s: JSON name %q must be snake_case and listed in openapi.yaml", field, name)
				}
				check(f.Type, field)
			}
		}
	}
	for _, v := range bodyTypes {
		check(reflect.TypeOf(v), "bodyTypes")
	}
	declaration := regexp.MustCompile(`(?m)^type (\w+) struct`)
	files, _ := filepath.Glob("../../protocol/adminapi/*.go") // The pattern is valid.
	for _, file := range files {
		for _, m := range declaration.FindAllStringSubmatch(readText(t, file), -1) {
			if _, ok := doc.Components.Schemas[m[1]]; !ok {
				t.Errorf("adminapi.%s is missing from openapi.yaml; add it to bodyTypes", m[1])
			}
		}
	}
}

// schemaSet maps struct names to their properties in YAML.
type schemaSet map[string][]string

func renderSchemas() string {
	set := schemaSet{}
	for _, v := range bodyTypes {
		set.schema(reflect.TypeOf(v))
	}
	text := "  schemas:\n"
	for _, name := range slices.Sorted(maps.Keys(set)) {
		text += fmt.Sprintf("    %s:\n      type: object\n      properties:\n        %s\n",
			name, cmp.Or(strings.Join(set[name], "\n        "), "{}"))
	}
	return text
}

// schema returns the schema of t's JSON encoding and adds the structs that it refers to.
func (s schemaSet) schema(t reflect.Type) string {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return fmt.Sprintf(`{anyOf: [%s, {type: "null"}]}`, s.schema(t.Elem()))
	case kind == reflect.String, t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return "{type: string}"
	case kind == reflect.Bool:
		return "{type: boolean}"
	case kind == reflect.Float64:
		return "{type: number}"
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return fmt.Sprintf("{type: integer, format: %s}", ifElse(kind == reflect.Int, "int64", kind.String()))
	case kind == reflect.Array, kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return fmt.Sprintf(`{type: [array, "null"], items: %s}`, s.schema(t.Elem()))
	case kind == reflect.Map:
		return fmt.Sprintf(`{type: [object, "null"], additionalProperties: %s}`, s.schema(t.Elem()))
	case kind != reflect.Struct || t.Name() == "":
		return "{}"
	}
	if _, seen := s[t.Name()]; !seen {
		s[t.Name()] = nil // Types can be recursive.
		s[t.Name()] = s.properties(t)
	}
	return fmt.Sprintf(`{$ref: "#/components/schemas/%s"}`, t.Name())
}

func (s schemaSet) properties(t reflect.Type) (all []string) {
	for f := range t.Fields() {
		switch name, options, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case f.Anonymous && name == "":
			all = append(all, s.properties(f.Type)...)
		case !f.IsExported() || name == "-":
		case strings.Contains(options, "string"):
			all = append(all, cmp.Or(name, f.Name)+": {type: string}")
		case f.Type == reflect.TypeFor[*bool]() && options == "omitempty": // optional, but never null
			all = append(all, cmp.Or(name, f.Name)+": {type: boolean}")
		default:
			all = append(all, cmp.Or(name, f.Name)+": "+s.schema(f.Type))
		}
	}
	return all
}
