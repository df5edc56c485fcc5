package main

import (
	"log"
	"net/http"
	"os"
	"time"
)

// serveProbes serves the probes and metrics if PROBES_PORT is set.
func serveProbes(handler http.Handler) {
	if port := os.Getenv("PROBES_PORT"); port != "" {
		server := &http.Server{Addr: ":" + port, Handler: handler, ReadHeaderTimeout: 10 * time.Second}
		go func() { log.Fatal(server.ListenAndServe()) }()
	}
}

// labels says where a pod runs, since its host name is only its own.
func labels() map[string]string {
	found := map[string]string{}
	for label, variable := range map[string]string{"host": "NODE_NAME", "zone": "ZONE"} {
		if value := os.Getenv(variable); value != "" {
			found[label] = value
		}
	}
	return found
}
