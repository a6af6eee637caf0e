package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

func TestProduceEncodesWithTopicSchemas(t *testing.T) {
	s := startRegistryShell(t)
	s.callRegistry(`POST /subjects/t-key/versions {"schema":"\"long\""}`,
		`POST /subjects/t-value/versions {"schema":"{\"type\":\"map\",\"values\":\"int\"}"}`)
	s.checkCommands(
		expect{line: "topic create t plain -p 1", out: "created"},
		expect{line: "produce t -k 7", in: `{"a":9}`, err: "as Avro with subject t-value"},
		expect{line: "produce t", in: `{"a":"x"}`, err: "does not match schema t-value", code: 1},
		expect{line: "produce t -k x", in: `{"a":9}`, err: "--raw writes the input unchanged", code: 1},
		expect{line: "produce t -k 7 --tombstone", err: "1 record"},
		expect{line: "produce t --raw", in: `{"a":8}`, err: "1 record"},
	)
	s.checkCommands(
		expect{line: "produce t -f json", in: s.run("", "consume", "t", "-n1", "-fjson").out, err: "1 record"},
		expect{line: "produce plain", in: `{"a":9}`, err: "1 record"},
		expect{line: "consume t -e -f json --decode", out: `"key_format":"Avro","value_format":"null"`},
		expect{line: "consume t -e -f json --decode", out: `"key_format":"null","value_format":"plain JSON"`},
	)
	const key, value = "\x00\x00\x00\x00\x01\x0e", "\x00\x00\x00\x00\x02\x02\x02a\x12\x00"
	for args, want := range map[string]string{
		"t -f %k%v;":                 key + value + ";" + key + `;{"a":8};` + key + value + ";",
		"t -f %o --field a=9":        "03",
		"t -f %o --field a":          "023",
		`t -f %v --grep "a":9`:       value + value,
		`t -f %o --grep "a":. --raw`: "2",
		"plain --raw":                `{"a":9}` + "\n",
	} {
		if got := s.run("", strings.Fields("consume -e "+args)...); got != (commandResult{out: want}) {
			t.Errorf("consume %s: got %#v, want %q", args, got, want)
		}
	}
}

func TestProduceWithUnavailableRegistry(t *testing.T) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer registry.Close()
	s := startRegistryShell(t)
	s.checkCommands(expect{line: "topic create t -p 1", out: "created"})
	brokers, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), s.client())
	if err != nil {
		t.Fatal(err)
	}
	brokers.Brokers[0].UnknownTags.Set(clusterinfo.DiagnosisTag, []byte(registry.URL))
	s.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		_, isDiscovery := clusterinfo.FindDiagnosisTag(&r.(*kmsg.MetadataRequest).UnknownTags)
		return new(*brokers), nil, isDiscovery
	})
	s.checkCommands(
		expect{line: "produce t {}", err: "cannot determine whether the value has a schema", code: 1},
		expect{line: "produce t {} --raw", err: "offset 0"},
		expect{line: "produce t hello", err: "warning: writing unencoded data"},
		expect{line: "produce t hello --registry " + registry.URL, err: "HTTP 503", code: 1},
	)
}
