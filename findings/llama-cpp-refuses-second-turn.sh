#!/usr/bin/env bash
# llama.cpp 9222: the Responses API refuses a conversation whose earlier answer is a message without a `type`.
#
# That field is optional for each role, and the server accepts a user's message without it. So a first question works,
# and the second turn gets status 400. Pydantic AI 2.82 sends such a message when it asks again for structured output.
# Behind a gateway, the error looks like a refusal of the gateway.
# Seen on 2026-12-27: 200 for a question, 400 with an earlier answer ("Cannot determine type of 'item'"), and 200 if
# that answer has `"type": "message"`.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --yes --quiet --override-channels --channel conda-forge --prefix ./conda 'llama.cpp=9222=cpu*' >/dev/null
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check gguf==0.19.0
# A model of one empty layer that repeats " la" without end.
python/bin/python - <<'EOF'
import gguf, numpy
words = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256)), "▁la"]
file = gguf.GGUFWriter("tiny.gguf", "llama")
sizes = dict(context_length=4096, embedding_length=64, feed_forward_length=64, block_count=1, head_count=1)
for name, size in dict(sizes, head_count_kv=1, layer_norm_rms_eps=1e-5, file_type=0).items():
    getattr(file, f"add_{name}")(size)
file.add_tokenizer_model("llama")
file.add_token_list(words)
file.add_token_scores([0.0] * len(words))
file.add_token_types([2, 3, 3] + [6] * 256 + [1])
file.add_chat_template("{% for one in messages %}{{ one.content }}{% endfor %}")
output = numpy.zeros((len(words), 64), "f4")
output[-1] = 1
file.add_tensor("token_embd.weight", numpy.ones_like(output))
file.add_tensor("output.weight", output)
for name in "output_norm", "blk.0.attn_norm", "blk.0.ffn_norm":
    file.add_tensor(f"{name}.weight", numpy.ones(64, "f4"))
for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down":
    file.add_tensor(f"blk.0.{name}.weight", numpy.zeros((64, 64), "f4"))
file.write_header_to_file()
file.write_kv_data_to_file()
file.write_tensors_to_file()
EOF
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
conda/bin/llama-server -m tiny.gguf --port "$port" -t 1 -c 4096 -np 4 --metrics >server.log 2>&1 &
curl --silent --fail --output ready --retry 60 --retry-delay 1 --retry-all-errors "127.0.0.1:$port/health"

status() { # the items before the question
  curl --silent --output answer --write-out '%{http_code}' "127.0.0.1:$port/v1/responses" \
    --data '{"max_output_tokens": 2, "input": ['"$1"'{"role": "user", "content": "Why?"}]}'
}
question='{"role": "user", "content": "Hi"},'
answer='"role": "assistant", "content": "Hello"},'
seen="$(status '') $(status "$question{$answer") $(status "$question{\"type\": \"message\", $answer")"
if [[ $seen != "200 400 200" ]]; then
  echo "Changed. Statuses of a question, a second turn, and a second turn with a type: $seen"
  exit 1
fi
echo "Still so. Statuses of a question, a second turn, and a second turn with a type: $seen"
