<script>
const { data } = $props();
</script>

<h1>{data.used} of {data.limit} API calls used</h1>
