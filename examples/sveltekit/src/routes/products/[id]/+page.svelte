<script>
const { params } = $props();
</script>

<h1>About product {params.id}</h1>
