package troupetest_test

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	_ "github.com/troupe-mq/troupe/e2e/troupetest/registrytest" // Its imports are also checked.
)

func init() {
	http.HandleFunc("/application", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
}

// An application may serve http.DefaultServeMux publicly. Troupe must not add handlers to it, or remove
// handlers on which the application may rely (ADR 16).
func TestDefaultServeMuxHasNoTroupeHandlers(t *testing.T) {
	troupetest.Start(t, troupetest.Nodes(1))
	want := []string{
		"/application",
		"/debug/events", "/debug/requests", // golang.org/x/net/trace, imported by gRPC
		"GET /debug/vars", // expvar, imported by Badger and the Prometheus client
	}
	got := muxPatterns(reflect.ValueOf(http.DefaultServeMux))
	slices.Sort(got)
	got = slices.Compact(got)
	if !slices.Equal(got, want) {
		t.Errorf("got patterns %q, want %q", got, want)
	}
	w := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/application", nil))
	if w.Code != http.StatusTeapot {
		t.Errorf("got status %d from the application's handler, want 418", w.Code)
	}
}

// muxPatterns returns the patterns reachable from v, with duplicates. ServeMux has no method that lists them.
func muxPatterns(v reflect.Value) (patterns []string) {
	v = reflect.Indirect(v)
	switch v.Kind() {
	case reflect.Struct:
		if v.Type().Name() == "pattern" {
			return []string{v.FieldByName("str").String()}
		}
		for i := range v.NumField() {
			patterns = append(patterns, muxPatterns(v.Field(i))...)
		}
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			patterns = append(patterns, muxPatterns(element)...)
		}
	}
	return patterns
}
