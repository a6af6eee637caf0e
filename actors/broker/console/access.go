package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// accessView is who can log in, and a page of what they may.
type accessView struct {
	Find  string
	Users []userRow
	More  int // users that are not shown
	Rows  []aclRow
	pager

	ToldUsers, ToldACLs bool // by the cluster: else there may be more than are shown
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

// shownUsers is how many users a page has.
const shownUsers = 100

func (c *Console) accessPage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	p := &accessView{Find: strings.TrimSpace(r.FormValue("find"))}
	v := &view{Title: "Access", Body: p}
	err = p.addUsers(ctx, ask)
	v.note("users are not known", err)
	p.ToldUsers = err == nil
	acls, err := p.acls(ctx, ask)
	v.note("ACLs are not known", err)
	p.ToldACLs = err == nil
	p.pager, p.Rows = turn(r, acls)
	return v, nil
}

// finds reports whether any of some texts has what was looked for.
func (p *accessView) finds(texts ...string) bool {
	return slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(strings.ToLower(s), strings.ToLower(p.Find)) })
}

func (p *accessView) addUsers(ctx context.Context, ask *asker) error {
	all, err := ask.DescribeUserSCRAMs(ctx)
	for _, u := range all.Sorted() {
		if !p.finds(u.User) {
			continue
		}
		if len(p.Users) == shownUsers {
			p.More++
			continue
		}
		row := userRow{Name: u.User}
		for _, c := range u.CredInfos {
			row.Mechanisms = append(row.Mechanisms, c.Mechanism.String())
		}
		p.Users = append(p.Users, row)
	}
	return err
}

func (p *accessView) acls(ctx context.Context, ask *asker) (rows []aclRow, err error) {
	every := kadm.NewACLs().AnyResource().Operations(kadm.OpAny).Allow().AllowHosts().Deny().DenyHosts().ResourcePatternType(kadm.ACLPatternAny)
	all, err := ask.DescribeACLs(ctx, every)
	seen := map[aclRow]bool{} // each filter of the request has its own answer
	for _, found := range all {
		if found.Err != nil {
			return nil, found.Err
		}
		for _, a := range found.Described {
			row := aclRow{
				Principal: a.Principal, Host: a.Host, Permission: strings.ToLower(a.Permission.String()), Operation: strings.ToLower(a.Operation.String()),
				Resource: strings.ToLower(a.Type.String()), Name: a.Name, Pattern: strings.ToLower(a.Pattern.String()),
			}
			if !seen[row] && p.finds(a.Principal, a.Name) {
				seen[row], rows = true, append(rows, row)
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b aclRow) int { return strings.Compare(a.Principal, b.Principal) })
	return rows, err
}
