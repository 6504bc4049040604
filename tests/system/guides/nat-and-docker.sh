# The test real::compose runs the commands of the Compose file.
run 'docker compose up'
run 'docker run'
