package startup

import (
	"errors"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func mustStart(t *testing.T, dir, config string) {
	t.Helper()
	if _, err := simulateStart(t, dir, config, imageWithACLs); err != nil {
		t.Fatalf("start with %q: %v", config, err)
	}
}

func TestAuthorizerLossWarns(t *testing.T) {
	for config, wantWarning := range map[string]bool{
		"sasl insecure": true, "open insecure": true, "local": true, "sasl authorizer": false,
	} {
		dir := t.TempDir()
		mustStart(t, dir, "sasl authorizer")

		warnings, err := simulateStart(t, dir, config, imageWithACLs)

		if err != nil {
			t.Errorf("start with %q: %v", config, err)
		}
		if strings.Contains(warnings, "had an authorizer") != wantWarning {
			t.Errorf("start with %q: got warnings %q, want one about the authorizer = %t", config, warnings, wantWarning)
		}
	}
}

func TestAuthorizerMarkLeavesProtectionMark(t *testing.T) {
	dir := t.TempDir()

	mustStart(t, dir, "sasl authorizer")

	for _, mark := range []Mark{"SECURED", "AUTHORIZER"} {
		if !mark.IsSet(dir) {
			t.Errorf("the directory lacks the file %s", mark)
		}
	}
}

// registeredBy returns an image in which a node has registered an authorizer.
func registeredBy(id metadata.NodeID) *metadata.Image {
	settings := map[string]string{configdef.AuthorizerClass: configdef.StandardAuthorizer}
	return &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{id: {ID: id, Settings: settings}}}
}

func TestAuthorizerWithoutMarkOutlivesLocalRun(t *testing.T) {
	dir := t.TempDir()
	createStore(t, dir)
	registered := func() (*metadata.Image, error) { return registeredBy(1), nil }
	if _, err := simulateStart(t, dir, "local", registered); err != nil {
		t.Fatalf("local run: %v", err)
	}

	_, err := simulateStart(t, dir, "sasl", imageWithACLs)

	if err == nil || !strings.Contains(err.Error(), "had an authorizer") {
		t.Errorf("got error %v, want a rejection", err)
	}
}

func TestAuthorizerWithoutMarkFollowsRegistration(t *testing.T) {
	for name, c := range map[string]struct {
		image              *metadata.Image
		err                error
		config             string
		wantErr, wantsWarn bool
	}{
		"registered":          {image: registeredBy(1), config: "sasl", wantErr: true},
		"partly readable":     {image: registeredBy(1), err: errors.New("corrupt"), config: "sasl", wantErr: true},
		"opt-out":             {image: registeredBy(1), config: "sasl insecure", wantsWarn: true},
		"local run":           {image: registeredBy(1), config: "local", wantsWarn: true},
		"only on a peer":      {image: registeredBy(2), config: "sasl"},
		"awaiting its repair": {err: errors.New("corrupt"), config: "sasl"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			mustStart(t, dir, "sasl")

			warnings, err := simulateStart(t, dir, c.config, func() (*metadata.Image, error) { return c.image, c.err })

			if (err != nil) != c.wantErr {
				t.Errorf("got error %v, want an error = %t", err, c.wantErr)
			}
			if strings.Contains(warnings, "had an authorizer") != c.wantsWarn {
				t.Errorf("got warnings %q, want one about the authorizer = %t", warnings, c.wantsWarn)
			}
		})
	}
}
