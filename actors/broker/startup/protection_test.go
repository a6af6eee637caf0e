package startup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// simulateStart runs the checks of a start of node 1 on dir, and returns their warnings. Each word
// of config adds to the configuration.
func simulateStart(t *testing.T, dir, config string, storedImage func() (*metadata.Image, error)) (string, error) {
	t.Helper()
	l := Listeners{Control: "localhost:9093", Bulk: "localhost:9095"}
	settings := map[string]string{}
	for word := range strings.FieldsSeq(config) {
		switch word {
		case "sasl":
			l.Clients = append(l.Clients, Listener{Name: "SASL_PLAINTEXT", Listen: ":9098"})
		case "local-sasl":
			l.Clients = append(l.Clients, Listener{Name: "SASL_PLAINTEXT", Listen: "localhost:9098"})
		case "open":
			l.Clients = append(l.Clients, Listener{Name: "PLAINTEXT", Listen: ":9092"})
		case "local":
			l.Clients = append(l.Clients, Listener{Name: "PLAINTEXT", Listen: "localhost:9092"})
		case "open-peers":
			l.Control = ":9093"
		case "authorizer":
			settings["authorizer.class.name"] = configdef.StandardAuthorizer
		case "insecure":
			l.AllowInsecure = true
		case "image":
			l.WarnOnly = true
		default:
			t.Fatalf("unknown word %q", word)
		}
	}

	result, err := l.Check(authn.Options{Settings: settings, DataDir: dir}, Remedies{})
	if err != nil {
		return "", err
	}

	createStore(t, dir)
	warning, err := result.Protection.Enforce(1, storedImage)
	return strings.Join(append(result.Warnings, warning), "\n"), err
}

func createStore(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
}

func imageWithACLs() (*metadata.Image, error) {
	return &metadata.Image{ACLs: &metadata.ACLs{Count: 1}}, nil
}

// Every directory contains ACLs, as after a restore. Only the last start of a case may fail.
func TestProtectionIsLoweredOnlyByOptOut(t *testing.T) {
	for name, c := range map[string]struct {
		unmarked bool // an earlier release created the directory
		starts   []string
		rejected bool
	}{
		"missing configuration":       {starts: []string{"sasl", "open"}, rejected: true},
		"missing authorizer":          {starts: []string{"open authorizer insecure", "open"}, rejected: true},
		"container without variables": {starts: []string{"sasl image", "open image"}, rejected: true},
		"added open listener":         {starts: []string{"sasl", "sasl open"}, rejected: true},
		"lost secured listener":       {starts: []string{"sasl open image", "open image"}, rejected: true},
		"only peers are open":         {starts: []string{"sasl", "local open-peers"}, rejected: true},
		"secured later":               {starts: []string{"open insecure", "sasl", "open"}, rejected: true},
		"after a local run":           {starts: []string{"sasl", "local", "open"}, rejected: true},
		"after only local runs":       {starts: []string{"local", "open"}, rejected: true},
		"after a local opt-out":       {starts: []string{"sasl", "local insecure", "open"}, rejected: true},

		"only the authorizer is lost":   {starts: []string{"sasl authorizer", "sasl"}, rejected: true},
		"authorizer lost on loopback":   {starts: []string{"local-sasl authorizer", "local-sasl"}, rejected: true},
		"authorizer lost in container":  {starts: []string{"sasl authorizer image", "sasl image"}, rejected: true},
		"authorizer added later":        {starts: []string{"sasl", "sasl authorizer", "sasl"}, rejected: true},
		"authorizer after a local run":  {starts: []string{"sasl authorizer", "local insecure", "sasl"}, rejected: true},
		"authorizer removed by opt-out": {starts: []string{"sasl authorizer", "sasl insecure", "sasl"}},

		"opt-out":                     {starts: []string{"sasl", "open insecure", "open"}},
		"open listener with ACLs":     {starts: []string{"sasl", "open authorizer"}},
		"secured before peer TLS":     {starts: []string{"sasl", "sasl open-peers"}},
		"restored open cluster":       {starts: []string{"open insecure", "open"}},
		"open container":              {starts: []string{"open image", "open image"}},
		"container with two networks": {starts: []string{"sasl open image", "sasl open image"}},

		"unmarked":                   {unmarked: true, starts: []string{"open"}, rejected: true},
		"unmarked container":         {unmarked: true, starts: []string{"open image"}, rejected: true},
		"unmarked, after local run":  {unmarked: true, starts: []string{"local", "open"}, rejected: true},
		"unmarked, partly open":      {unmarked: true, starts: []string{"sasl open"}, rejected: true},
		"unmarked, opt-out":          {unmarked: true, starts: []string{"open insecure", "open"}},
		"unmarked, private listener": {unmarked: true, starts: []string{"sasl open image", "sasl open image"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if c.unmarked {
				createStore(t, dir)
			}

			for i, config := range c.starts {
				_, err := simulateStart(t, dir, config, imageWithACLs)
				if wantError := c.rejected && i == len(c.starts)-1; (err != nil) != wantError {
					t.Fatalf("start with %q: got error %v, want an error = %t", config, err, wantError)
				}
			}
		})
	}
}

func TestProtectionFailsClosedOnUnreadableMetadata(t *testing.T) {
	dir := t.TempDir()
	createStore(t, dir)

	_, err := simulateStart(t, dir, "open", func() (*metadata.Image, error) { return nil, errors.New("corrupt") })

	if err == nil || !strings.Contains(err.Error(), "may contain users or ACLs") {
		t.Errorf("got error %v, want a rejection", err)
	}
}
