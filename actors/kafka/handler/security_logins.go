package handler

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// respondWithLogins adds the result of a JSON clusterinfo.LoginQuery to r and sends it. It blocks.
func (c *Call) respondWithLogins(r *kmsg.DescribeClusterResponse, encoded []byte) {
	var query clusterinfo.LoginQuery
	if err := json.Unmarshal(encoded, &query); err != nil {
		r.ErrorCode = kerr.InvalidRequest.Code
		r.ErrorMessage = new("The login query is malformed.")
	} else if c.isAllowedOnCluster(authz.Describe) {
		report, _ := json.Marshal(c.describeLogins(query)) // Strings always encode.
		r.UnknownTags.Set(clusterinfo.LoginTag, report)
	}
	c.Respond(r)
}

func (c *Call) describeLogins(query clusterinfo.LoginQuery) (report clusterinfo.LoginReport) {
	security := c.Cluster.ListenerSecurity()
	if len(query.Subject) > 0 {
		report.CertificateUsers = security.CertificateUsers(query.Subject)
	}
	if len(query.Users) == 0 || !c.isAllowedOnCluster(authz.Alter) {
		return report
	}

	security.ReloadUsers()
	report.HasPlainSources = security.HasPlainSources()
	report.PlainOrigins = make(map[string][]string)
	for _, user := range query.Users {
		if origins := security.PlainOrigins(user); len(origins) > 0 {
			report.PlainOrigins[user] = origins
		}
	}
	return report
}
