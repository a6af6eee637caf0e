package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// describeMirrorChange adds the body of a mirror request to the logged change, without the source's
// credentials. It marks dry runs and blocked promotions, which change nothing.
func describeMirrorChange(w http.ResponseWriter, n ClusterAdmin, body, result any) {
	switch body := body.(type) {
	case adminapi.MirrorDefinition:
		if body.Source != nil {
			httpauth.AddParameter(w, "source", strings.Join(body.Source.Brokers, ","))
		}
		if body.Options != nil {
			options, _ := json.Marshal(body.Options) // All fields are encodable.
			httpauth.AddParameter(w, "options", string(options))
		}
	case adminapi.MirrorAttachment:
		describeAttachments(w, n.Image(), body)
	case adminapi.MirrorAttachments:
		describeAttachments(w, n.Image(), body.Topics...)
	case adminapi.MirrorRecopy:
		httpauth.AddParameter(w, "topic", body.Topic)
		httpauth.AddParameter(w, "partition", fmt.Sprint(body.Partition))
	case adminapi.MirrorPromotion:
		httpauth.AddParameter(w, "force", fmt.Sprint(body.Force))
		httpauth.AddParameter(w, "topics", body.Topics)
		httpauth.AddParameter(w, "accept", strings.Join(body.Accept, ","))
		if status, _ := result.(adminapi.MirrorStatus); body.DryRun || len(status.Blockers) > 0 {
			httpauth.SetOutcome(w, http.StatusNotModified)
		}
	}
}

func describeAttachments(w http.ResponseWriter, image *metadata.Image, all ...adminapi.MirrorAttachment) {
	isDryRun := true
	for _, a := range all {
		isDryRun = isDryRun && a.DryRun
		if t := image.ByID[metadata.TopicID(a.ID)]; t != nil && !a.DryRun {
			httpauth.AddParameter(w, "topic", t.Name)
		}
	}

	if isDryRun {
		httpauth.SetOutcome(w, http.StatusNotModified)
	}
}
