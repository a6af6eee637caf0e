# Precedes each scenario. The arguments are the troupe binary, the test binary and the repository root.
touch ~/output
GUIDES_ENABLE_LOOPBACK=1 "$2"
mkdir -p ~/.local/bin ~/troupe/bin
ln -s "$1" ~/troupe/bin/troupe
ln -s /bin/true ~/troupe/task # The binary is already built.
install "$1" ~/.local/bin/troupe
PATH=~/.local/bin:$PATH

step() { echo "${SECONDS}s $1"; }
# expect checks that the output of the last step matches a regular expression.
expect() { grep -Eq "$1" ~/output || { echo "missing output: $1"; exit 1; }; }
# await repeats a command until its output matches a regular expression.
await() {
  step "waiting for $1"
  until "${@:2}" > ~/output 2>&1 && grep -Eq "$1" ~/output; do sleep 1; done
}
