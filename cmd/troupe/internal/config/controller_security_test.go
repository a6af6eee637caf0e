package config

import "testing"

func TestKafkaImageReportsSecuredControllerOfSingleNode(t *testing.T) {
	for protocol, want := range map[string]bool{"PLAINTEXT": false, "SSL": true, "SASL_PLAINTEXT": true} {
		t.Run(protocol, func(t *testing.T) {
			c, err := loadImage(nil,
				"KAFKA_NODE_ID=1", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093",
				"KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
				"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:"+protocol)
			if err != nil {
				t.Fatal(err)
			}

			listeners := c.AllListeners()
			if listeners.SecuredController != want {
				t.Errorf("got SecuredController = %t, want %t", listeners.SecuredController, want)
			}
			if listeners.HasPeers {
				t.Error("got HasPeers = true, want false")
			}
		})
	}
}
