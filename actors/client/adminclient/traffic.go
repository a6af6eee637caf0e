package adminclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
)

var errTrafficUnsupported = errors.New("no broker reports its traffic, which requires Troupe")

// trafficTimeout leaves a command or page time for its other requests if a broker does not respond.
const trafficTimeout = 6 * time.Second

// Traffic returns the cluster's traffic in the topics that the user may describe. If nodes are
// missing, it returns the partial report with the error of Report.Err.
func (cl Client) Traffic(ctx context.Context, q traffic.Query) (report traffic.Report, err error) {
	query, err := json.Marshal(q)
	if err != nil {
		return report, err
	}

	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()

	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(traffic.Tag, query)
	resp, err := request.RequestWith(ctx, cl.Raw)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return report, err
	}

	value := traffic.FindTag(&resp.UnknownTags)
	if value == nil {
		return report, errTrafficUnsupported
	}
	if err := json.Unmarshal(value, &report); err != nil {
		return traffic.Report{}, fmt.Errorf("decode traffic report: %w", err)
	}
	return report, report.Err()
}
