#!/bin/sh
# Runs a program of the environment that this script was copied to.
program=$1
shift
exec "${0%/*}/bin/$program" "$@"
