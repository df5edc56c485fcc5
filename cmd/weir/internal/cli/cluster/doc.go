// Package cluster has the commands that do not depend on the kind of work: those for servers, agents, certificates, backups and the log,
// and those for nodes, dispatchers and operators, on which the commands for groups and changefeeds build.
package cluster
