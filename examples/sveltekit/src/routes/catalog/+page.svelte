<script>
const { data } = $props();
</script>

<h1>List price: {data.price}</h1>
