// Run runs a shardworker; see [shardworker.Main].
package main

import (
	"log"
	"os"

	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

func main() {
	if err := shardworker.Main(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
