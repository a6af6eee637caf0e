package console

import (
	"context"
	"net/http"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// adminForm is the template data for an administrative form. Forms are submitted through the Kafka
// API with the user's credentials, so the broker authorizes and audits each change.
type adminForm struct {
	Title       string // heading and label of the submit button
	Subject     string // the affected resource, if it exists
	Help        string
	Back        string // target of the Cancel link
	Fields      []formField
	Destructive bool
	TopicID     string   // if set, the form applies only to this topic; see requireSameTopics
	Preview     *preview // nil unless the submitted input needs a confirmation

	DeletesTopic bool // Subject is a topic whose dependents the page must list
	Dependents   []string

	Settings, MoreSettings []settingField // precede Fields; MoreSettings is collapsed
}

type formField struct {
	Name, Label, Value, Placeholder string
	Type                            string   // an HTML input type; empty means text
	Options                         []string // choices of a select element
	Required                        bool
}

// adminAction is an administrative form and its effect.
type adminAction struct {
	path, section string
	form          func(context.Context, *userClient, *http.Request) (*adminForm, error)
	submit        func(context.Context, *userClient, *http.Request) (location string, err error)
}

var adminActions = []adminAction{
	{"topics/{topic}/settings", "topics", topicSettingsForm, alterTopicSettings},
	{"topics/{topic}/add-partitions", "topics", addPartitionsForm, addPartitions},
	{"topics/{topic}/delete", "topics", deleteTopicForm, deleteTopic},
	{"group/delete", "groups", deleteGroupForm, deleteGroup},
	{"access/new-acl", "access", createACLForm, createACL},
	{"access/delete-acl", "access", deleteACLForm, deleteACL},
	{"access/new-user", "access", createUserForm, createUser},
	{"access/password", "access", changePasswordForm, changePassword},
	{"access/delete-user", "access", deleteUserForm, deleteUser},
	{"quotas/new", "quotas", setQuotaForm, setQuota},
	{"quotas/edit", "quotas", editQuotaForm, editQuota},
}

// sectionPermissions holds the operation on the cluster that the forms of a section require.
var sectionPermissions = map[string]authz.Operation{"access": authz.Alter, "quotas": authz.AlterConfigs}

func (c *Console) registerAdminAction(a adminAction) {
	page := func(ctx context.Context, r *http.Request) (*pageData, error) {
		client, err := c.clientForRequest(r)
		if err != nil {
			return nil, err
		}

		if operation, ok := sectionPermissions[a.section]; ok {
			if err := client.permissions.Cluster().require(operation); err != nil {
				return nil, err
			}
		}

		form, err := a.form(ctx, client, r)
		if err != nil {
			return nil, err
		}

		// Restore the input after a failed submission. A link cannot prefill a field.
		for i, f := range form.Fields {
			if r.PostForm.Has(f.Name) && f.Type != "password" {
				form.Fields[i].Value = r.PostForm.Get(f.Name)
			}
		}

		data := &pageData{Title: form.Title, Section: a.section, Body: form}
		if form.DeletesTopic {
			form.Dependents = c.describeDependents(ctx, client, form.Subject, data)
		}
		if p := form.Preview; p != nil {
			p.Lines = append(p.Lines, c.describeUnread(ctx, client, form.Subject, p.cutoffs, data)...)
		}
		return data, nil
	}

	submit := func(ctx context.Context, r *http.Request) (string, error) {
		client, err := c.clientForRequest(r)
		if err != nil {
			return "", err
		}
		return a.submit(ctx, client, r)
	}

	c.handle("GET "+Path+a.path, c.pageHandler("form", page))
	c.handle("POST "+Path+a.path, c.formHandler("form", page, submit))
}

func formText(r *http.Request, name string) string { return strings.TrimSpace(r.FormValue(name)) }

// confirmNameField is the input that requireTypedName checks.
var confirmNameField = formField{Name: "confirm", Label: "type the name to confirm"}

// requireTypedName returns an error unless the user entered name as the page displays it.
func requireTypedName(r *http.Request, name string) error {
	normalize := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	if normalize(r.PostFormValue("confirm")) != normalize(escapeControlChars(name, false)) {
		return badInput("confirmation does not match: type the name exactly as shown")
	}
	return nil
}

// confirmCheckbox returns the input that requireCheckbox checks.
func confirmCheckbox(label string) formField {
	return formField{Name: "confirm", Label: label, Type: "checkbox"}
}

func requireCheckbox(r *http.Request, consequence string) error {
	if r.PostFormValue("confirm") == "" {
		return badInput(consequence + ": select the checkbox to confirm")
	}
	return nil
}

// withBrokerMessage replaces the generic description of a Kafka error with the broker's message.
func withBrokerMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	code, _, _ := strings.Cut(formatError(err), ":")
	return httpError{status: httpStatusOf(err), text: code + ": " + message}
}

func (c *Console) logoutPage(context.Context, *http.Request) (*pageData, error) {
	return &pageData{Title: "Log out", Body: &adminForm{
		Title: "Log out", Back: Path + "topics",
		Help: "Your browser will discard your credentials and show its login dialog. " +
			"Cancel the dialog, or log in as another user.",
	}}, nil
}

// handleLogout rejects the credentials for which the form was rendered, which removes them from the
// browser's Basic authentication cache. The browser repeats the request if another user logs in.
func (c *Console) handleLogout(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, httplimit.MaxUnauthenticatedBodyBytes)
	if _, ok := c.verifyFormToken(r); !ok {
		redirect(w, r, Path+"login", http.StatusSeeOther)
		return
	}

	w.Header().Set("WWW-Authenticate", basicChallenge)
	c.renderPage(w, r, http.StatusUnauthorized, "error", &pageData{
		Title: "Logged out", Body: "On a shared computer, also close the browser.",
	})
}
