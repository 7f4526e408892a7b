#!/usr/bin/env bash
# Ollama 0.24.0: a chat completion ignores `max_completion_tokens`, and writes ten times its context instead.
#
# OpenAI has replaced `max_tokens` by `max_completion_tokens`, and some clients rename the old field by themselves.
# Ollama obeys only the old one. It accepts the new one without an error, and even ends with the reason "length".
# Seen on 2026-12-27, with a context of 512 and a maximum of 10: max_tokens 10, max_completion_tokens 5120.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --yes --quiet --override-channels --channel conda-forge --prefix ./conda 'ollama=0.24.0=cpu*' >/dev/null
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check gguf==0.19.0
# A model of one empty layer that repeats " la li" without end.
python/bin/python - <<'EOF'
import gguf, numpy
words = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256)), "▁la", "▁li"]
file = gguf.GGUFWriter("tiny.gguf", "llama")
sizes = dict(context_length=4096, embedding_length=64, feed_forward_length=64, block_count=1, head_count=1)
for name, size in dict(sizes, head_count_kv=1, layer_norm_rms_eps=1e-5, file_type=0).items():
    getattr(file, f"add_{name}")(size)
file.add_tokenizer_model("llama")
file.add_token_list(words)
file.add_token_scores([0.0] * len(words))
file.add_token_types([2, 3, 3] + [6] * 256 + [1, 1])
file.add_chat_template("{% for one in messages %}{{ one.content }}{% endfor %}")
embedding, output = numpy.zeros((2, len(words), 64), "f4")
embedding[:, 0] = 1
embedding[-2, :2] = (0, 1)
output[-2, 0] = output[-1, 1] = 8
file.add_tensor("token_embd.weight", embedding)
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
export HOME=$folder OLLAMA_HOST=127.0.0.1:$port OLLAMA_NO_CLOUD=1
conda/bin/ollama serve >server.log 2>&1 &
curl --silent --output ready --retry 60 --retry-delay 1 --retry-connrefused "$OLLAMA_HOST"
printf 'FROM ./tiny.gguf\nPARAMETER num_thread 1\nPARAMETER num_ctx 512\n' >Modelfile
conda/bin/ollama create tiny >create.log 2>&1

seen=
for field in max_tokens max_completion_tokens; do
  curl --silent --output answer.json "$OLLAMA_HOST/v1/chat/completions" \
    --data '{"model": "tiny", "messages": [{"role": "user", "content": "Hi"}], "'$field'": 10}'
  seen+="$field $(python3 -c 'import json
answer = json.load(open("answer.json"))
print(answer["usage"]["completion_tokens"], answer["choices"][0]["finish_reason"])'); "
done
if [[ $seen != "max_tokens 10 length; max_completion_tokens 5120 length; " ]]; then
  echo "Changed: $seen"
  exit 1
fi
echo "Still so: $seen"
