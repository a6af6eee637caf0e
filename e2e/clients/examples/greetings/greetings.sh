# Produces a record and prints all records in the greetings topic.
# Start a local cluster, copy this file to an empty directory and run:
#
#	sh -e greetings.sh
echo hello from kcat | kcat -b localhost:9092 -t greetings -P
kcat -b localhost:9092 -t greetings -C -e
