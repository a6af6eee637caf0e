package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// accessView is the template data for the SCRAM users and one page of ACLs.
type accessView struct {
	Find    string
	Users   []userRow
	Omitted int // users beyond maxUsersShown
	Rows    []aclRow
	pager

	UsersLoaded, ACLsLoaded bool // false if the request failed, so the list may be incomplete
	NoAuthorizer            bool
}

type userRow struct {
	Name       string
	Mechanisms []string
}

type aclRow struct {
	Principal, Host         string
	Permission, Operation   string
	Resource, Name, Pattern string
}

// maxUsersShown is the maximum number of users on the page.
const maxUsersShown = 100

func (c *Console) accessPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	if err := client.permissions.Cluster().require(authz.Describe); err != nil {
		return nil, err
	}

	view := &accessView{Find: strings.TrimSpace(r.FormValue("find"))}
	page := &pageData{Title: "Access", Body: view}
	if nodes := uncheckedNodes(r); len(nodes) > 0 {
		page.Warnings = append(page.Warnings, adminclient.DescribeUnchecked(nodes))
	}

	err = view.addUsers(ctx, client)
	page.addWarning("cannot list users", err)
	view.UsersLoaded = err == nil

	acls, err := view.listACLs(ctx, client)
	view.NoAuthorizer = errors.Is(err, kerr.SecurityDisabled)
	if !view.NoAuthorizer {
		page.addWarning("cannot list ACLs", err)
	}
	view.ACLsLoaded = err == nil

	view.pager, view.Rows = paginate(r, acls)
	return page, nil
}

// matchesSearch reports whether any of the texts contains the search string, ignoring case.
func (v *accessView) matchesSearch(texts ...string) bool {
	return slices.ContainsFunc(texts, func(s string) bool {
		return strings.Contains(strings.ToLower(s), strings.ToLower(v.Find))
	})
}

func (v *accessView) addUsers(ctx context.Context, client *userClient) error {
	all, err := client.DescribeUserSCRAMs(ctx)
	for _, u := range all.Sorted() {
		isSearchedPrincipal := v.Find == "User:"+u.User
		if !isSearchedPrincipal && !v.matchesSearch(u.User) {
			continue
		}
		if len(v.Users) == maxUsersShown {
			v.Omitted++
			continue
		}

		row := userRow{Name: u.User}
		for _, c := range u.CredInfos {
			row.Mechanisms = append(row.Mechanisms, c.Mechanism.String())
		}
		v.Users = append(v.Users, row)
	}
	return err
}

func (v *accessView) listACLs(ctx context.Context, client *userClient) (rows []aclRow, err error) {
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny).
		Allow().AllowHosts().
		Deny().DenyHosts()
	all, err := client.DescribeACLs(ctx, filter)

	seen := map[aclRow]bool{} // an ACL can match several of the request's filters
	for _, found := range all {
		if found.Err != nil {
			return nil, found.Err
		}
		for _, a := range found.Described {
			row := aclRow{
				Principal:  a.Principal,
				Host:       a.Host,
				Permission: strings.ToLower(a.Permission.String()),
				Operation:  strings.ToLower(a.Operation.String()),
				Resource:   strings.ToLower(a.Type.String()),
				Name:       a.Name,
				Pattern:    strings.ToLower(a.Pattern.String()),
			}
			if !seen[row] && v.matchesSearch(a.Principal, a.Name) {
				seen[row] = true
				rows = append(rows, row)
			}
		}
	}

	slices.SortStableFunc(rows, func(a, b aclRow) int { return strings.Compare(a.Principal, b.Principal) })
	return rows, err
}
