// Run runs a shardworker until it is killed. Its argument is the configuration in JSON.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"

	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

func main() {
	var config shardworker.Config
	if err := json.Unmarshal([]byte(os.Args[1]), &config); err != nil {
		log.Fatal(err)
	}
	log.Fatal(shardworker.Run(context.Background(), config))
}
