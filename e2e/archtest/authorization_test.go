package archtest

import (
	"go/ast"
	"path"
	"slices"
	"testing"
)

const (
	handlerDir = "actors/kafka/handler"
	// authorizationFile contains the topic and group lookups that check ACLs.
	authorizationFile = "security_authorize.go"
	// dispatchFile initializes groupsField, which holds the group coordinators.
	dispatchFile = "request_dispatch.go"
	groupsField  = "groups"
	// transactionsField holds the transaction coordinators.
	transactionsField = "transactions"
)

var (
	// imageLookups are the members of metadata.Image that expose topics.
	imageLookups = []string{"Topics", "ByID", "RaftGroups", "Partition", "RaftGroup"}
	// uncheckedLookups are the handler functions that return topics without checking ACLs.
	uncheckedLookups = []string{
		"topicByName", "partitionByName", "allTopics", "topicNames", "topicByNameOrID", "uncheckedTopic",
		"uncheckedTopicLookup", "topicNameLookup",
	}
)

// uncheckedLookupAllowlist lists the files that may call uncheckedLookups, with the reason.
var uncheckedLookupAllowlist = map[string]string{
	"cluster_elect_leaders.go":         "authorized on the cluster resource",
	"cluster_log_dirs.go":              "authorized on the cluster resource",
	"cluster_reassignments.go":         "authorized on the cluster resource",
	"cluster_routing.go":               "reveals only whether a broker is a leader",
	"config_list_resources.go":         "authorized on the cluster resource",
	"fetch_follower.go":                "ClusterAction permission covers all topics",
	"fetch_offset_for_leader_epoch.go": "ClusterAction permission covers all topics",
	"group_consumer_describe.go":       "authorizes the topics in the response",
	"group_consumer_heartbeat.go":      "assignment covers the subscriptions of all members",
	"group_find_coordinator.go":        "looks up an internal topic",
	"group_lost_coordinator.go":        "looks up an internal topic",
	"group_offset_commit.go":           "resolves topic IDs before authorizing",
	"group_offset_fetch.go":            "resolves topic IDs before authorizing",
	"group_streams_heartbeat.go":       "authorizes the topics in the topology",
	"request_coverage.go":              "looks up an internal topic",
	"request_failures.go":              "the produce request was authorized before its append",
	"share_group_describe.go":          "authorizes the topics in the response",
	"topic_delete.go":                  "Delete permission on the cluster covers all topics",
	"txn_add_partitions.go":            "ClusterAction permission covers all topics",
	"txn_offset_commit.go":             "looks up an internal topic; resolves topic IDs before authorizing",
}

// transactionsFieldAllowlist lists the files that may access transactionsField, with the reason.
var transactionsFieldAllowlist = map[string]string{
	"txn_add_partitions.go": "already authorized on the transactional ID or the cluster resource",
	"txn_coordinator.go":    "only allocates producer IDs",
}

// Handlers must access topics, groups and transactions through lookups that check ACLs (ADR 24).
func TestHandlersUseAuthorizedLookups(t *testing.T) {
	requireDeclared(t, "raft/metadata", imageLookups...)
	requireDeclared(t, handlerDir, append(slices.Clone(uncheckedLookups), groupsField, transactionsField)...)
	for name := range uncheckedLookupAllowlist {
		requireExist(t, path.Join(handlerDir, name))
	}
	for name := range transactionsFieldAllowlist {
		requireExist(t, path.Join(handlerDir, name))
	}
	for _, f := range productionFiles(t, handlerDir) {
		name := path.Base(f.path)
		if name == authorizationFile {
			continue
		}
		images := imageVariables(f.syntax)
		for n := range ast.Preorder(f.syntax) {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if isImage(n.X, images) && slices.Contains(imageLookups, n.Sel.Name) {
					t.Errorf("%s: Image.%s bypasses ACLs; use a lookup in %s", position(n), n.Sel, authorizationFile)
				}
				if n.Sel.Name == groupsField && name != dispatchFile {
					t.Errorf("%s: direct access to group coordinators bypasses ACLs; use Call.Group", position(n))
				}
				if n.Sel.Name == transactionsField && transactionsFieldAllowlist[name] == "" {
					t.Errorf("%s: direct coordinator access bypasses ACLs; use Call.Transaction", position(n))
				}
			case *ast.CallExpr:
				callee := lastName(n.Fun)
				if slices.Contains(uncheckedLookups, callee) && uncheckedLookupAllowlist[name] == "" {
					t.Errorf("%s: %s bypasses ACLs; use Call.Topic", position(n), callee)
				}
			}
		}
	}
}

// imageVariables returns the names in a file that are declared as *Image or assigned from Image().
func imageVariables(file *ast.File) map[string]bool {
	names := make(map[string]bool)
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.Field:
			if star, ok := n.Type.(*ast.StarExpr); ok && lastName(star.X) == "Image" {
				for _, name := range n.Names {
					names[name.Name] = true
				}
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if target, ok := n.Lhs[i].(*ast.Ident); ok && isImage(value, nil) {
					names[target.Name] = true
				}
			}
		}
	}
	return names
}

// isImage reports whether e is a call to Image or one of the given variables.
func isImage(e ast.Expr, variables map[string]bool) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		return lastName(call.Fun) == "Image"
	}
	return variables[lastName(e)]
}
