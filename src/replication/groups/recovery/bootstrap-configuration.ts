import { initialConfiguration, NO_CONFIGURATION, type Configuration } from '../../raft/configuration.js';

/** The first configuration of a group, as this node knows it: an empty one if it has no replica. */
export function bootstrapConfiguration(nodeId: string, initialReplicas: readonly string[]): Configuration {
  return initialReplicas.includes(nodeId) ? initialConfiguration(initialReplicas) : NO_CONFIGURATION;
}
