// Starts an image, prints its address and stops it when standard input closes. Arguments: IMAGE
import { text } from "node:stream/consumers";
import { KafkaContainer } from "@testcontainers/kafka";

const container = await new KafkaContainer(process.argv[2]).start();
console.log(`${container.getHost()}:${container.getMappedPort(9093)}`);
await text(process.stdin);
await container.stop();
