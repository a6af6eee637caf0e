package archtest

import (
	"go/ast"
	"slices"
	"testing"
)

// A package that builds its own topic command would bypass the validation in actors/topicadmin.
func TestOnlyTopicAdminBuildsTopicCommands(t *testing.T) {
	for _, f := range productionFiles(t, "actors", "cmd") {
		if f.dir == "actors/topicadmin" {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			if literal, ok := n.(*ast.CompositeLit); ok && isTopicCommand(literal) {
				t.Errorf("%s: use actors/topicadmin to create or alter a topic", position(n))
			}
		}
	}
}

func isTopicCommand(literal *ast.CompositeLit) bool {
	selector, ok := literal.Type.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	switch qualifiedName(selector) {
	case "metadata.CreateTopic", "metadata.CreatePartitions":
		return true
	case "metadata.AlterConfigs":
		return slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
			field, ok := e.(*ast.KeyValueExpr)
			return ok && lastName(field.Key) == "Topic"
		})
	}
	return false
}
