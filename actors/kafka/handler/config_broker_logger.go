package handler

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// A node has a single logger, whose level is exposed as the root logger of the BROKER_LOGGER
// resource (KIP-412). Changes are not persisted: a restart restores log.level.

// rootLogger is the name of the only logger.
const rootLogger = "root"

// kafkaLogLevels maps each Kafka log level to the closest Troupe level.
var kafkaLogLevels = map[string]string{
	"TRACE": "debug",
	"DEBUG": "debug",
	"INFO":  "info",
	"WARN":  "warn",
	"ERROR": "error",
	"FATAL": "error",
}

// checkLogger returns an error unless the BROKER_LOGGER resource name is this node's ID.
func checkLogger(c LocalNode, name string) *protocol.Error {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case name == "":
		return protocol.Errorf(kerr.InvalidRequest, "Broker id must not be empty")
	case err != nil:
		return protocol.Errorf(kerr.InvalidRequest, "Broker id must be an integer, but it is: %s", name)
	case int32(id) != int32(c.Self()):
		return protocol.Errorf(kerr.InvalidRequest, "Unexpected broker id, expected %d but received %d", c.Self(), id)
	}
	return nil
}

// describeLogger returns the current log level, or nil if names excludes the root logger.
func describeLogger(c BrokerConfig, names []string) []kmsg.DescribeConfigsResponseResourceConfig {
	if !isSettingRequested(names, rootLogger) {
		return nil
	}

	level := strings.ToUpper(c.LogLevel())
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name = rootLogger
	out.Value = &level
	out.Source = kmsg.ConfigSourceDynamicBrokerLoggerConfig
	return []kmsg.DescribeConfigsResponseResourceConfig{out}
}

// alterLogger validates a log level change and applies it unless validateOnly is set.
func (c *Call) alterLogger(want kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	if err := checkLogger(c.Cluster, want.ResourceName); err != nil {
		return err
	}

	level := ""
	for _, config := range want.Configs {
		var err *protocol.Error
		if level, err = parseLoggerLevel(config); err != nil {
			return err
		}
	}

	if level != "" && !validateOnly {
		// The change is logged first, because the new level may suppress it.
		change := adminlog.NewChange("admin.log.level", "changing log level", "from", c.Cluster.LogLevel(), "to", level)
		change.Parameters = map[string][]string{"level": {level}}
		c.requester().LogChange(change.On(authz.AlterConfigs, adminlog.ClusterPart("broker "+want.ResourceName)))
		c.Cluster.SetLogLevel(level)
	}
	return nil
}

// parseLoggerLevel validates one BROKER_LOGGER operation and returns the Troupe log level that it
// sets.
func parseLoggerLevel(config kmsg.IncrementalAlterConfigsRequestResourceConfig) (string, *protocol.Error) {
	switch {
	case config.Op == kmsg.IncrementalAlterConfigOpAppend || config.Op == kmsg.IncrementalAlterConfigOpSubtract:
		return "", protocol.Errorf(kerr.InvalidRequest, "%s operation is not allowed for the BROKER_LOGGER resource",
			config.Op)
	case config.Name != rootLogger:
		return "", protocol.Errorf(kerr.InvalidConfig, "Logger %s does not exist!", config.Name)
	case config.Op == kmsg.IncrementalAlterConfigOpDelete:
		return "", protocol.Errorf(kerr.InvalidRequest, "Removing the log level of the root logger is not allowed")
	case config.Value == nil:
		return "", protocol.Errorf(kerr.InvalidRequest, "Null value not supported for : %s", config.Name)
	}

	level, known := kafkaLogLevels[*config.Value]
	if !known {
		return "", protocol.Errorf(kerr.InvalidConfig,
			"Cannot set the log level of %s to %s as it is not a supported log level. "+
				"Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN", config.Name, *config.Value)
	}
	return level, nil
}
