package apply

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// version contains the digests that identify a run in a History. It does not cover passwords.
type version struct {
	text      string
	resources string // independent of comments and formatting
	comments  string
	prune     string
}

func newVersion(text []byte, prune []string) (version, error) {
	var root yaml.Node
	var resources any
	if err := errors.Join(yaml.Unmarshal(text, &root), root.Decode(&resources)); err != nil {
		return version{}, err
	}

	digest := func(kind string, v any) string {
		return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%s %#v", kind, v)))
	}
	return version{
		text:      digest("text", string(text)),
		resources: digest("resources", resources),
		comments:  digest("comments", commentWords(&root)),
		prune:     digest("prune", strings.Join(prune, ",")),
	}, nil
}

func commentWords(n *yaml.Node) []string {
	words := strings.Fields(n.HeadComment + " " + n.LineComment)
	for _, child := range n.Content {
		words = append(words, commentWords(child)...)
	}
	return append(words, strings.Fields(n.FootComment)...)
}

func (v version) digests() []string { return []string{v.text, v.resources, v.comments, v.prune} }
