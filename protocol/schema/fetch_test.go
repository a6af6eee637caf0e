package schema

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

func TestFetchUsesFirstReferenceWithName(t *testing.T) {
	schemas := map[string]sr.Schema{ // by ID or version
		"1": {Schema: avroRecord("R")},
		"2": {Schema: avroRecord("R", field("a", `"int"`))},
		"3": {Schema: `"R"`, References: []sr.SchemaReference{
			{Name: "R", Subject: "s", Version: 2}, {Name: "R", Subject: "s", Version: 1},
		}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(schemas[path.Base(r.URL.Path)])
	}))
	t.Cleanup(server.Close)
	got, err := decodeValue(t.Context(), newTestRegistry(t, server.URL), append(recordcodec.NewIdentifier(3), 2))
	expectError(t, "decode", err, "")
	expectText(t, string(got), `{"a":1}`)
}

func TestFetchResolvesSoftDeletedReference(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/schemas/ids/1":
			references := []sr.SchemaReference{{Name: "R", Subject: "s", Version: 1}}
			_ = json.NewEncoder(w).Encode(sr.Schema{Schema: `"R"`, References: references})
		case r.URL.Query().Get("deleted") == "true":
			_ = json.NewEncoder(w).Encode(sr.Schema{Schema: avroRecord("R", field("a", `"int"`))})
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	got, err := decodeValue(t.Context(), newTestRegistry(t, server.URL), append(recordcodec.NewIdentifier(1), 2))
	expectError(t, "decode", err, "")
	expectText(t, string(got), `{"a":1}`)
}
