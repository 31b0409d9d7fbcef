#!/usr/bin/env bash
# Runs an informer of the fabric8 Java client in a logical cluster. Needs ALLOT, KUBECONFIG, a JDK and Maven.
source "$(dirname "$0")/lib.sh"
project=$(dirname "$0")/fabric8

if ! command -v mvn >/dev/null || ! command -v javac >/dev/null; then
  echo "[skipped] fabric8.sh: needs Maven and JDK 25 or later"
  exit
fi
mvn --quiet --batch-mode --file "$project/pom.xml" dependency:build-classpath -Dmdep.outputFile="$PWD/classpath"
"$ALLOT" create cluster java --write-kubeconfig java.kubeconfig
KUBECONFIG=$PWD/java.kubeconfig java -cp "$(<classpath)" "$project/Informer.java"
