package server

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// Client is a connection as operators see it.
type Client struct {
	Listener  string    `json:"listener"`
	Address   string    `json:"address"` // host:port
	Principal string    `json:"principal"`
	ClientID  string    `json:"client_id"` // as of its last request
	Software  string    `json:"software"`  // and its version, if it has said so
	Since     time.Time `json:"since"`
	Waiting   int64     `json:"waiting"` // requests without an answer
}

// said is what a client has told of itself.
type said struct {
	who                   authz.Principal
	id, software, version string // each a protocol.Label
}

// introduce lets others see what the client has told of itself with the last request. Mostly that
// is what it told before, and nothing is done.
func (c *conn) introduce(id string) {
	now := said{c.state.From.Principal, id, c.state.SoftwareName, c.state.SoftwareVersion}
	if was := c.said.Load(); was == nil || *was != now {
		c.said.Store(&said{now.who, protocol.SanitizeLabel(id), now.software, now.version})
	}
}

// Clients are the connections on which a text can be found, in the address, the user, the id or the
// software of the client: the oldest first, and no more than most.
func (s *Server) Clients(find string, most int) []Client {
	all := s.open()
	slices.SortFunc(all, func(a, b *conn) int {
		return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.raw.RemoteAddr().String(), b.raw.RemoteAddr().String()))
	})
	some := []Client{}
	for _, c := range all {
		if len(some) >= most {
			break
		}
		if one := c.client(); one.has(find) {
			some = append(some, one)
		}
	}
	return some
}

func (c *conn) client() Client {
	one := Client{Listener: c.listener, Address: c.raw.RemoteAddr().String(), Principal: authz.Anonymous.String(), Since: c.since.UTC(), Waiting: c.waiting.Load()}
	if told := c.said.Load(); told != nil {
		one.Principal, one.ClientID, one.Software = told.who.String(), told.id, told.software
		if told.version != "" {
			one.Software += " " + told.version
		}
	}
	return one
}

func (c *Client) has(text string) bool {
	return slices.ContainsFunc([]string{c.Address, c.Principal, c.ClientID, c.Software}, func(s string) bool { return strings.Contains(s, text) })
}
