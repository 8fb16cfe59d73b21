#!/bin/sh
# Subject   properties-file, the parser and editor of Java's .properties files for Node.js
# Versions  5.0.7
# Input     a line with only a key, which java.util.Properties documents as an empty value. The
#           editor sets its value.
# Expected  a file in which that key has the new value
# Seen      the editor reports the new value, but writes no separator, so the file has another key:
#               editor: {"brokerName":"east"}
#               file: "brokerNameeast\n"
#               read again: {"brokerNameeast":""}
# Matters   to tools that fill in a configuration: the setting is lost without an error.
# Needs     Node.js 20, npm
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

npm install --silent --no-audit --no-fund properties-file@5.0.7 >/dev/null

cat >finding.cjs <<'JS'
const { getProperties } = require('properties-file')
const { PropertiesEditor } = require('properties-file/editor')
const editor = new PropertiesEditor('brokerName\n')
editor.update('brokerName', { newValue: 'east' })
console.log('editor:', JSON.stringify(editor.toObject()))
console.log('file:', JSON.stringify(editor.format()))
console.log('read again:', JSON.stringify(getProperties(editor.format())))
JS
node finding.cjs | tee seen

cat >expected <<'TEXT'
editor: {"brokerName":"east"}
file: "brokerNameeast\n"
read again: {"brokerNameeast":""}
TEXT
diff expected seen && echo "As described."
