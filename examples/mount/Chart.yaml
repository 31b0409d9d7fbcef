apiVersion: v2
name: mount
description: A web server for the files in the cluster's mount /src
version: 0.1.0
