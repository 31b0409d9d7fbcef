// Command scratch-provider is an example of an external provider. Each Cluster is an `allot up` process in the
// provider's Pod, and is lost with that Pod. docs/tasks/write-a-provider.md describes the contract.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 || (args[0] != "init" && args[0] != "run") {
		return errors.New("usage: scratch-provider init|run --provider-name NAME --kubeconfig FILE")
	}
	name := flag.String("provider-name", "", "name of the ClusterProvider")
	kubeconfig := flag.String("kubeconfig", "", "kubeconfig of the platform")
	flag.String("environment", "", "name of the landscape")
	if err := flag.CommandLine.Parse(args[1:]); err != nil {
		return err
	}
	client, err := connect(*kubeconfig)
	if err != nil {
		return err
	}
	p := &provider{name: *name, client: client, servers: map[string]*server{}}
	if args[0] == "init" {
		return p.installCRD(ctx)
	}
	// Polling keeps the example short. With many Clusters, use informers.
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		if err := p.reconcile(ctx); err != nil {
			log.Print(err)
		}
	}, time.Second)
	return nil
}

func connect(kubeconfig string) (*kubernetes.Clientset, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	config.Timeout, config.QPS, config.Burst = 5*time.Second, 50, 100
	return kubernetes.NewForConfig(config)
}
