package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/rulecheck"
)

const accessURL = Path + "access"

func createACLForm(context.Context, *userClient, *http.Request) (*adminForm, error) {
	return &adminForm{
		Title: "Create ACL", Back: accessURL,
		Help: "Deny overrides allow. A resource's first ACL ends any access granted by allow.everyone.if.no.acl.found.",
		Fields: []formField{
			{Name: "principal", Label: "principal", Placeholder: "User:billing", Required: true},
			{Name: "host", Label: "host (IP address, CIDR range or *)", Value: "*", Required: true},
			{Name: "permission", Label: "permission", Options: []string{"allow", "deny"}},
			{Name: "operation", Label: "operation", Options: []string{
				"read", "write", "create", "delete", "alter", "describe", "describe_configs", "alter_configs",
				"cluster_action", "idempotent_write", "create_tokens", "describe_tokens", "all",
			}},
			{Name: "resource", Label: "resource type", Options: []string{
				"topic", "group", "cluster", "transactional_id", "delegation_token", "user",
			}},
			{Name: "name", Label: "resource name (* for all; empty for the cluster)"},
			{Name: "pattern", Label: "pattern type", Options: []string{"literal", "prefixed"}},
		},
	}, nil
}

// parseACL returns the ACL in the request. It rejects filter values such as "any", so that a
// deletion matches at most one ACL.
func parseACL(r *http.Request) (a kmsg.CreateACLsRequestCreation, err error) {
	a.Principal = r.FormValue("principal")
	a.Host = r.FormValue("host")
	a.ResourceName = r.FormValue("name")

	if err := cmp.Or(
		a.PermissionType.UnmarshalText([]byte(r.FormValue("permission"))),
		a.Operation.UnmarshalText([]byte(r.FormValue("operation"))),
		a.ResourceType.UnmarshalText([]byte(r.FormValue("resource"))),
		a.ResourcePatternType.UnmarshalText([]byte(r.FormValue("pattern"))),
	); err != nil {
		return a, badInput("invalid ACL: " + err.Error())
	}

	if a.ResourceType == kmsg.ACLResourceTypeCluster {
		a.ResourceName = cmp.Or(a.ResourceName, authz.ClusterResource.Name)
	}

	isIncomplete := a.Principal == "" || a.Host == "" || a.ResourceName == ""
	hasAny := a.PermissionType == kmsg.ACLPermissionTypeAny || a.Operation == kmsg.ACLOperationAny ||
		a.ResourceType == kmsg.ACLResourceTypeAny
	isFilterPattern := a.ResourcePatternType < kmsg.ACLResourcePatternTypeLiteral // unknown, any or match
	if isIncomplete || hasAny || isFilterPattern {
		return a, badInput("invalid ACL: specify one principal, host, permission, operation and resource name")
	}
	return a, nil
}

func errorForCode(code int16, message *string) error {
	return withBrokerMessage(kerr.ErrorForCode(code), *cmp.Or(message, new(string)))
}

func createACL(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	a, err := parseACL(r)
	if err != nil {
		return "", err
	}

	a.Principal = rulecheck.Principal(strings.TrimSpace(a.Principal))
	a.ResourceName = strings.TrimSpace(a.ResourceName)
	a.Host = strings.TrimSpace(a.Host)
	if err := rulecheck.ACL(a); err != nil {
		return "", badInput(err.Error())
	}

	req := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{a}}
	resp, err := req.RequestWith(ctx, client.Raw)
	if err != nil {
		return "", err
	}

	for _, result := range resp.Results {
		err = cmp.Or(err, errorForCode(result.ErrorCode, result.ErrorMessage))
	}
	return accessURL + "?find=" + url.QueryEscape(a.Principal), err
}

func deleteACLForm(_ context.Context, _ *userClient, r *http.Request) (*adminForm, error) {
	a, err := parseACL(r)
	if err != nil {
		return nil, err
	}

	return &adminForm{
		Title: "Delete ACL", Back: accessURL, Destructive: true,
		Subject: fmt.Sprintf("%s %s from host %s: %s on %s %s (%s)",
			a.PermissionType, a.Principal, a.Host, a.Operation, a.ResourceType, a.ResourceName, a.ResourcePatternType),
		Help:   "The change applies immediately, including to existing connections.",
		Fields: []formField{confirmCheckbox("I understand that clients can lose or gain access")},
	}, nil
}

func deleteACL(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	a, err := parseACL(r)
	err = cmp.Or(err, requireCheckbox(r, "clients can lose or gain access"))
	if err != nil {
		return "", err
	}

	req := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: a.ResourceType, ResourceName: &a.ResourceName, ResourcePatternType: a.ResourcePatternType,
		Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
	}}}
	resp, err := req.RequestWith(ctx, client.Raw)
	if err != nil {
		return "", err
	}

	for _, result := range resp.Results {
		err = cmp.Or(err, errorForCode(result.ErrorCode, result.ErrorMessage))
		if len(result.MatchingACLs) == 0 {
			err = cmp.Or(err, notFound("nothing was deleted, because this ACL does not exist"))
		}
		for _, match := range result.MatchingACLs {
			err = cmp.Or(err, errorForCode(match.ErrorCode, match.ErrorMessage))
		}
	}
	return accessURL, err
}

// scramIterations is the iteration count of new credentials.
const scramIterations = 8192

var (
	passwordField       = formField{Name: "password", Label: "new password", Type: "password", Required: true}
	repeatPasswordField = formField{Name: "repeat", Label: "repeat the password", Type: "password", Required: true}
)

func createUserForm(context.Context, *userClient, *http.Request) (*adminForm, error) {
	return &adminForm{
		Title: "Create user", Back: accessURL,
		Help:   "The user authenticates with SCRAM-SHA-512. Create ACLs to grant permissions.",
		Fields: []formField{{Name: "name", Label: "user name", Required: true}, passwordField, repeatPasswordField},
	}, nil
}

// describeCredentials returns a user's SCRAM credentials, or kerr.ResourceNotFound.
func describeCredentials(ctx context.Context, client *userClient, name string) ([]kadm.CredInfo, error) {
	users, err := client.DescribeUserSCRAMs(ctx, name)
	return users[name].CredInfos, cmp.Or(err, users[name].Err)
}

func createUser(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	name := formText(r, "name")
	if err := rulecheck.NewUser(name); err != nil {
		return "", badInput(err.Error())
	}

	// Kafka has only an upsert, which would silently replace the password of an existing user.
	if _, err := describeCredentials(ctx, client, name); !errors.Is(err, kerr.ResourceNotFound) {
		return "", cmp.Or(err, badInput("user already exists; change its password on the Access page"))
	}
	return setPassword(ctx, client, r, name, []kadm.CredInfo{{Mechanism: kadm.ScramSha512}})
}

// setPassword sends one request per mechanism, because Kafka allows one change per user in a request.
func setPassword(
	ctx context.Context, client *userClient, r *http.Request, name string, credentials []kadm.CredInfo,
) (string, error) {
	password := r.PostFormValue("password")
	if password == "" || password != r.PostFormValue("repeat") {
		return "", badInput("the passwords must match and must not be empty")
	}

	for _, c := range credentials {
		results, err := client.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{
			User: name, Mechanism: c.Mechanism, Iterations: max(c.Iterations, scramIterations), Password: password,
		}})
		err = cmp.Or(err, withBrokerMessage(results[name].Err, results[name].ErrMessage))
		if err != nil {
			return "", err
		}
	}

	return accessURL + "?find=" + url.QueryEscape(name), nil
}

func changePasswordForm(_ context.Context, _ *userClient, r *http.Request) (*adminForm, error) {
	return &adminForm{
		Title: "Change password", Subject: r.FormValue("name"), Back: accessURL, Destructive: true,
		Help: "The new password applies to all of the user's SCRAM mechanisms. Open connections and delegation " +
			"tokens remain: to end them, delete the user and create it again.",
		Fields: []formField{
			passwordField, repeatPasswordField, confirmCheckbox("I understand that the old password becomes invalid"),
		},
	}, nil
}

func changePassword(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	name := r.FormValue("name")
	credentials, err := describeCredentials(ctx, client, name)
	err = cmp.Or(err, requireCheckbox(r, "the old password becomes invalid"))
	if err != nil {
		return "", err
	}

	plain, err := client.FindPlainUsers(ctx, name)
	if err != nil {
		return "", err
	}
	next, err := setPassword(ctx, client, r, name, credentials)
	if err != nil {
		return "", err
	}
	return finishRevocation(next, plain, name, "changed")
}

// uncheckedParameter passes PlainUsers.Unchecked to the access page.
const uncheckedParameter = "unchecked"

// finishRevocation returns an error if the user may retain a PLAIN password after an action.
// Otherwise, it returns next, a URL of the access page, with the unchecked nodes.
func finishRevocation(next string, plain adminclient.PlainUsers, name, action string) (string, error) {
	if err := errors.Join(plain.CheckRevoked(name), plain.CheckComplete()); err != nil {
		return "", conflict(fmt.Sprintf("the SCRAM password was %s, but %s",
			action, strings.ReplaceAll(err.Error(), "\n", "; ")))
	}

	for _, id := range plain.Unchecked {
		separator := "?"
		if strings.Contains(next, "?") {
			separator = "&"
		}
		next += fmt.Sprintf("%s%s=%d", separator, uncheckedParameter, id)
	}
	return next, nil
}

// uncheckedNodes returns the nodes that finishRevocation has added to the URL of r.
func uncheckedNodes(r *http.Request) (nodes []int32) {
	for _, text := range r.URL.Query()[uncheckedParameter] {
		if id, err := strconv.ParseInt(text, 10, 32); err == nil {
			nodes = append(nodes, int32(id))
		}
	}
	return nodes
}

func deleteUserForm(_ context.Context, _ *userClient, r *http.Request) (*adminForm, error) {
	return &adminForm{
		Title: "Delete user", Subject: r.FormValue("name"), Back: accessURL, Destructive: true,
		Help: "This deletes the user's SCRAM credentials and delegation tokens, and closes its connections. " +
			"ACLs remain.",
		Fields: []formField{confirmNameField},
	}, nil
}

func deleteUser(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	name := r.FormValue("name")
	credentials, err := describeCredentials(ctx, client, name)
	err = cmp.Or(err, requireTypedName(r, name))
	if err != nil {
		return "", err
	}

	if client.principal == (authz.Principal{Type: "User", Name: name}) {
		return "", badInput("cannot delete your own user, because the connection would close before all " +
			"of its passwords are deleted: log in as another user")
	}

	plain, err := client.FindPlainUsers(ctx, name)
	if err != nil {
		return "", err
	}

	for _, c := range credentials {
		results, err := client.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: name, Mechanism: c.Mechanism}}, nil)
		err = cmp.Or(err, withBrokerMessage(results[name].Err, results[name].ErrMessage))
		if err != nil {
			return "", err
		}
	}

	return finishRevocation(accessURL, plain, name, "deleted")
}
