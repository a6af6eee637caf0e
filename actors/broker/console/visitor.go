package console

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Door is where clients log in by a password.
type Door struct {
	Brokers    []string // host:port
	Dial       func(ctx context.Context, network, address string) (net.Conn, error)
	Mechanisms []string // of SASL, that it takes
}

// asker asks the cluster for somebody.
type asker struct {
	*kadm.Client
	raw *kgo.Client // for requests that kadm has no words for
	by  string      // who that is, however they have said it
}

// everyTopic is the metadata of all topics that the user may know of, by name. This node is asked
// directly: of an answer that it sees the client keeps copies, which for thousands of topics takes
// longer than the answer.
func (a *asker) everyTopic(ctx context.Context) ([]*kmsg.MetadataResponseTopic, error) {
	resp, err := a.raw.SeedBrokers()[0].RetriableRequest(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}
	topics := resp.(*kmsg.MetadataResponse).Topics
	all := make([]*kmsg.MetadataResponseTopic, 0, len(topics))
	for i := range topics {
		if topics[i].Topic != nil {
			all = append(all, &topics[i])
		}
	}
	slices.SortFunc(all, func(a, b *kmsg.MetadataResponseTopic) int { return strings.Compare(*a.Topic, *b.Topic) })
	return all, nil
}

// refresh has the client learn where the nodes are now, and who leads some topics.
func (a *asker) refresh(ctx context.Context, topics ...string) error {
	r := kmsg.NewPtrMetadataRequest()
	r.Topics = make([]kmsg.MetadataRequestTopic, len(topics)) // nil would be all
	for i := range topics {
		r.Topics[i].Topic = &topics[i]
	}
	_, err := r.RequestWith(ctx, a.raw)
	return err
}

// visitor is somebody who looks, with a client that is theirs.
type visitor struct {
	client *kgo.Client
	idle   *time.Timer // ends it
}

func (v *visitor) end() {
	v.idle.Stop()
	v.client.Close()
}

// visitorKey tells visitors apart, and nobody who they are; it is zero for who did not say.
type visitorKey [sha256.Size]byte

// What is kept for visitors is bounded, by their number and by how long they have not been seen.
const (
	mostVisitors = 100
	visitorIdle  = 10 * time.Minute
)

// who returns who sent a request; the error is for them.
func (c *Console) who(r *http.Request) (httpauth.Visitor, error) {
	v, refused := c.options.Gate.Who(r)
	if refused != nil {
		return v, httpError{refused.Code, refused.Why}
	}
	httpauth.Known(r, v)
	return v, nil
}

// mayLook refuses who may not know how the cluster is, and has asked for a page of that.
func (c *Console) mayLook(r *http.Request) error {
	v, err := c.who(r)
	if err != nil {
		return err
	}
	if no, refused := c.hiddenFrom(v); refused {
		c.options.Gate.Note(r, v, authz.Describe, &httpauth.Refusal{Code: no.status})
		return no
	}
	c.options.Gate.Note(r, v, authz.Describe, nil)
	return nil
}

// maySeeToo is mayLook for a part of a page about something else. Who does not get it has asked for
// nothing that is denied, so the audit log says nothing.
func (c *Console) maySeeToo(r *http.Request) error {
	v, err := c.who(r)
	if err != nil {
		return err
	}
	if no, refused := c.hiddenFrom(v); refused {
		return no
	}
	c.options.Gate.Note(r, v, authz.Describe, nil)
	return nil
}

// hiddenFrom tells why a visitor may not know how the cluster is.
func (c *Console) hiddenFrom(v httpauth.Visitor) (why httpError, hidden bool) {
	switch {
	case c.options.Gate.May(v, authz.Describe, authz.TheCluster):
		return httpError{}, false
	case v.Principal == authz.Anonymous:
		return httpError{http.StatusUnauthorized, "who are you? Only who may Describe the cluster sees how it is"}, true
	}
	return httpError{http.StatusForbidden, v.Principal.String() + " may not see how the cluster is: that takes an ACL for Describe of the cluster"}, true
}

// login has the browser ask for a name and a password, and sends them from then on.
func (c *Console) login(w http.ResponseWriter, r *http.Request) {
	v, err := c.who(r)
	if err == nil && v.Principal == authz.Anonymous && !v.Operator {
		err = httpError{http.StatusUnauthorized, "this page is for who has logged in"}
	}
	if err != nil {
		c.renderError(w, r, err)
		return
	}
	to := Path
	if !c.options.Gate.May(v, authz.Describe, authz.TheCluster) {
		to += "topics" // the first page would refuse them
	}
	http.Redirect(w, r, to, http.StatusFound)
}

// ask returns who asks the cluster for whoever sent a request.
func (c *Console) ask(r *http.Request) (*asker, error) {
	who, err := c.who(r)
	if err != nil {
		return nil, err
	}
	if err := c.keepsToHosts(who, r); err != nil {
		return nil, err
	}
	client, err := c.askAs(who, r)
	if err == nil {
		client.by = fmt.Sprint(who.Operator, who.Principal)
	}
	return client, err
}

// keepsToHosts refuses a visitor who might be allowed more through the console than from where they
// are. Nodes see its clients come from this machine, and Kafka's protocol has no way to tell them
// for whom.
func (c *Console) keepsToHosts(who httpauth.Visitor, r *http.Request) error {
	as := who.Client
	if _, _, said := r.BasicAuth(); !said {
		as.Principal = authz.Anonymous // a certificate is not passed on
	}
	rules, some := c.options.Access().(*authz.Rules)
	if who.Operator || !some || !rules.NamesHosts(as.Principal) {
		return nil
	}
	own, err := ownAddresses()
	if err != nil {
		return err
	}
	where := as.Host.String()
	if httpauth.Forwarded(r) { // anybody can write such a header: what it says is not believed
		as.Host, where = netip.Addr{}, "behind a proxy"
	}
	// who is on this machine can ask from any of its addresses anyway
	if slices.Contains(own, as.Host) || !rules.Gains(as, own) {
		return nil
	}
	return httpError{http.StatusForbidden, fmt.Sprintf("the console asks from this node's address, and ACLs "+
		"that name hosts may allow %s more from there than from %s: use a client of your own "+
		"(troupe consume), or have the ACLs of this user and of User:* say the same of both "+
		"(troupe acl list)", as.Principal, where)}
}

// ownAddresses are those that this machine's connections come from.
func ownAddresses() ([]netip.Addr, error) {
	networks, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("ACLs name hosts, and this node's addresses are not known: %w", err)
	}
	all := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, n := range networks {
		if p, err := netip.ParsePrefix(n.String()); err == nil {
			all = append(all, p.Addr().Unmap())
		}
	}
	return all, nil
}

func (c *Console) askAs(who httpauth.Visitor, r *http.Request) (*asker, error) {
	options := []kgo.Opt{
		kgo.ClientID("troupe-console/" + c.options.Version), kgo.MetadataMinAge(time.Second), kgo.RetryTimeout(retryWithin), kgo.RequestRetries(3),
		kgo.RecordPartitioner(newPartitioner()), kgo.RecordDeliveryTimeout(retryWithin),
	}
	name, password, said := r.BasicAuth()
	if !said || who.Operator {
		if len(c.options.Brokers) == 0 {
			return nil, httpError{http.StatusUnauthorized, "clients of this cluster log in, and so does who looks at what is theirs"}
		}
		return c.visit(r.Context(), visitorKey{}, [][]kgo.Opt{append(options, kgo.SeedBrokers(c.options.Brokers...))})
	}
	if c.options.SASLListener == nil {
		return nil, httpError{http.StatusForbidden, "this node has no listener where clients log in by a password (SASL_SSL)"}
	}
	var ways [][]kgo.Opt
	for _, by := range c.options.SASLListener.Mechanisms {
		if way := mechanism(by, name, password); way != nil {
			ways = append(ways, append(options[:len(options):len(options)], kgo.SeedBrokers(c.options.SASLListener.Brokers...), kgo.Dialer(c.options.SASLListener.Dial), kgo.SASL(way)))
		}
	}
	return c.visit(r.Context(), visitorKey(c.computeHMAC("visitor", name, password)), ways)
}

func mechanism(by, user, password string) sasl.Mechanism {
	switch by {
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	}
	return nil
}

// visit returns a visitor's client, or makes it in the first of some ways that the cluster takes.
func (c *Console) visit(ctx context.Context, key visitorKey, ways [][]kgo.Opt) (*asker, error) {
	if v, err := c.known(key, nil); v != nil || err != nil {
		return v, err
	}
	err := error(httpError{http.StatusForbidden, "there is no way to log in by a password"})
	for _, way := range ways {
		var client *kgo.Client
		if client, err = kgo.NewClient(way...); err != nil {
			return nil, err
		}
		if key != (visitorKey{}) {
			err = client.Ping(ctx)
		}
		if err == nil {
			return c.known(key, client)
		}
		if client.Close(); !errors.Is(err, kerr.SaslAuthenticationFailed) && !errors.Is(err, kerr.UnsupportedSaslMechanism) {
			break
		}
	}
	return nil, err
}

// known returns the client that a visitor has; else it becomes the given one, unless that is nil.
func (c *Console) known(key visitorKey, client *kgo.Client) (*asker, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.sessions[key]
	var err error
	switch {
	case c.closed:
		err = errors.New("this node is stopping")
	case v == nil && client == nil:
		return nil, nil
	case v == nil && len(c.sessions) >= mostVisitors:
		err = httpError{http.StatusServiceUnavailable, "too many people are logged in here: try another node"}
	case v == nil:
		v = &visitor{client: client}
		v.idle = time.AfterFunc(visitorIdle, func() { c.forget(key, v) })
		c.sessions[key] = v
		return &asker{Client: kadm.NewClient(client), raw: client}, nil
	}
	if client != nil {
		client.Close() // the cluster, or another page, was faster
	}
	if err != nil {
		return nil, err
	}
	v.idle.Reset(visitorIdle)
	return &asker{Client: kadm.NewClient(v.client), raw: v.client}, nil
}

func (c *Console) forget(key visitorKey, v *visitor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sessions[key] == v {
		delete(c.sessions, key)
		v.end()
	}
}

// retryWithin bounds how long a client tries again what fails: whoever looks at a page would rather
// be told.
const retryWithin = 5 * time.Second
