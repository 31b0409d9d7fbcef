// Command webhooks takes a JSON list of admission webhooks, and prints those that gardenlet's constraint check flags.
//
// It uses gardenlet's matchers. The package with the check itself would add minutes to the build.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/gardener/gardener/pkg/gardenlet/operation/botanist/matchers"
	admission "k8s.io/api/admissionregistration/v1"
)

// gardenlet tolerates a webhook that fails open within this many seconds, unless it covers the Leases of kube-system.
const maxTimeout = 15

func main() {
	var webhooks []admission.ValidatingWebhook
	if err := json.Unmarshal([]byte(os.Args[1]), &webhooks); err != nil {
		log.Fatal(err)
	}

	for _, webhook := range webhooks {
		critical := matchers.WebhookConstraintMatchers
		if *webhook.FailurePolicy == admission.Ignore && *webhook.TimeoutSeconds <= maxTimeout {
			critical = matchers.WebhookConstraintMatchersForLeases
		}

		for _, matcher := range critical {
			for _, rule := range webhook.Rules {
				if matcher.Match(rule, webhook.ObjectSelector, webhook.NamespaceSelector) {
					fmt.Println(webhook.Name, "covers", matcher.GVR.Resource)
				}
			}
		}
	}
}
